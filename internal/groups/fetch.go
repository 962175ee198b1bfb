package groups

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/filter"
	"geomq/geo/group"
	"geomq/internal/logs"
	"geomq/internal/sys"
)

const (
	// maxFetches limits concurrent fetch requests.
	maxFetches = 1000
	// senderRetryInterval is the polling interval while the broker cannot deliver to members yet.
	senderRetryInterval = 100 * time.Millisecond
	// The wait for a first message starts at shortWait and doubles up to longWait, because each probe costs every
	// consumer of the group a reply.
	shortWait, longWait = time.Second, 8 * time.Second
	// probeTimeout is how long a probe may be answered late. A consumer that has reached MaxAckPending does not answer.
	// probeGrace is how long other consumers may answer after the first one that has a message.
	probeTimeout, probeGrace = 250 * time.Millisecond, time.Millisecond
	// pullExpiry ends a pull request whose messages another member has taken since the probe.
	pullExpiry = 250 * time.Millisecond
	// maxReadAhead limits the batch size while no message matches.
	maxReadAhead = 64
	// replyTimeout is how long a broker may take to end a pull request, or to exempt a delivery from MaxDeliver.
	replyTimeout = 5 * time.Second
)

// FetchConfig configures Run. All fields are required.
type FetchConfig struct {
	Conn *nats.Conn // connection to a broker of the region
	// Subject is the prefix of members' requests. The group's name follows it.
	Subject string
	// Target returns the streams of a group that the subscriber of inbox may read.
	Target func(group, inbox string) FetchTarget
	// Sender returns a Sender, or an error if none is available yet.
	Sender func() (Sender, error)
}

// FetchTarget lists the streams of a group.
type FetchTarget struct {
	Group *group.Definition // nil if the group does not exist
	// Assigned lists the streams assigned to this region, and Standby those that may be assigned to it later.
	Assigned, Standby []string
}

// Sender delivers messages to members.
type Sender interface {
	// HasInterest reports whether inbox has a subscriber, and SendMsg delivers a message to it.
	HasInterest(inbox string) bool
	SendMsg(inbox string, m *nats.Msg)
}

// ServeFetches serves fetch requests until ctx is cancelled. It runs on every node that can deliver to members, and each request
// goes to one node.
func ServeFetches(ctx context.Context, cfg FetchConfig) error {
	for _, err := cfg.Sender(); err != nil; _, err = cfg.Sender() {
		if !sys.Sleep(ctx, senderRetryInterval) {
			return nil
		}
	}
	return logs.ServeRequests(ctx, cfg.Conn, cfg.Subject, maxFetches, func(m *nats.Msg) { cfg.answer(ctx, m) }, func(m *nats.Msg) {
		refuse(m, fmt.Errorf("%d fetch requests are already waiting: try again later", maxFetches))
	})
}

func refuse(m *nats.Msg, why error) {
	text, _ := json.Marshal(group.Fetched{Error: why.Error()}) // cannot fail
	_ = m.Respond(text)                                        // the member may have disconnected
}

func (c FetchConfig) answer(ctx context.Context, m *nats.Msg) {
	f := &fetch{FetchConfig: c, group: strings.TrimPrefix(m.Subject, c.Subject), inbox: m.Reply}
	wants, expires, err := group.ParseFetch(m.Data)
	if err == nil && wants.Filter != "" {
		f.filter, err = filter.Parse(wants.Filter)
	}
	f.work = c.Target(f.group, f.inbox)
	if err == nil && len(f.work.Assigned)+len(f.work.Standby) == 0 {
		err = fmt.Errorf("there is no group %s, or you may not read its logs; see geomq group ls", f.group)
	}
	if err == nil {
		f.sender, err = c.Sender()
	}
	if err != nil {
		refuse(m, err)
		return
	}
	f.batch = min(wants.Batch, f.work.Group.MaxAckPending)
	ctx, cancel := context.WithTimeout(ctx, expires)
	defer cancel()
	if err := f.run(ctx); err != nil {
		f.result.Error = err.Error()
	}
	text, _ := json.Marshal(f.result) // cannot fail
	f.sender.SendMsg(f.inbox, &nats.Msg{Subject: f.inbox, Data: text})
}

// fetch is one request of a member.
type fetch struct {
	FetchConfig
	sender Sender
	group  string
	inbox  string
	filter *filter.Filter // nil matches all messages
	work   FetchTarget
	batch  int
	result group.Fetched
}

// run delivers the available messages, or waits for the first ones until ctx is cancelled.
func (f *fetch) run(ctx context.Context) error {
	until, _ := ctx.Deadline()
	wait := shortWait
	for ahead := 0; f.result.Entries < f.batch && f.sender.HasInterest(f.inbox); {
		before := f.result
		ready, err := f.probe(context.WithoutCancel(ctx), f.work.Assigned, 0)
		if err == nil && len(ready) == 0 && f.result.Entries == 0 && ctx.Err() == nil {
			begun := time.Now()
			ready, err = f.probe(ctx, slices.Concat(f.work.Assigned, f.work.Standby), min(wait, time.Until(until)))
			if wait = min(2*wait, longWait); err == nil && len(ready) == 0 {
				sys.Sleep(ctx, shortWait-time.Since(begun)) // a consumer that has reached MaxWaiting replies immediately
			}
		}
		for _, at := range rand.Perm(len(ready)) { // random order, so that no stream starves
			if left := f.batch - f.result.Entries; left > 0 && err == nil {
				err = f.pull(ready[at], max(left, ahead))
			}
		}
		switch {
		case err != nil || ctx.Err() != nil || f.result == before && f.result.Entries > 0:
			return err
		case f.result.Entries > before.Entries:
			ahead = 0
		case f.result.Passed > before.Passed:
			ahead = min(2*ahead+1, maxReadAhead, f.work.Group.MaxAckPending)
		}
	}
	return nil
}

// pullRequest is a JetStream pull request. With NoWait it ends when no more messages are available. If Expires is also
// set, it waits for the first one.
type pullRequest struct {
	Batch    int           `json:"batch"`
	MaxBytes int           `json:"max_bytes,omitempty"`
	NoWait   bool          `json:"no_wait"`
	Expires  time.Duration `json:"expires,omitempty"`
}

func (f *fetch) request(stream, inbox string, request pullRequest) error {
	data, _ := json.Marshal(request) // cannot fail
	return f.Conn.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+stream+"."+f.group, inbox, data)
}

// probe returns the streams whose consumers have a message to deliver, waiting up to wait for the
// first one. A pull request cannot be cancelled, and a message delivered to an abandoned request
// counts as delivered. So a probe allows only one byte: the consumer reports that its next message
// is too large instead of delivering it, and the request is safe to abandon.
func (f *fetch) probe(ctx context.Context, streams []string, wait time.Duration) (ready []string, err error) {
	inbox, answers := f.Conn.NewInbox()+".", make(chan *nats.Msg, len(streams))
	sub, err := f.Conn.ChanSubscribe(inbox+"*", answers)
	if err != nil {
		return nil, err
	}
	defer func() { _ = sub.Unsubscribe() }() // fails only on a closed connection
	for _, i := range rand.Perm(len(streams)) {
		if err := f.request(streams[i], inbox+strconv.Itoa(i), pullRequest{Batch: 1, MaxBytes: 1, NoWait: true, Expires: max(wait, 0)}); err != nil {
			return nil, err
		}
	}
	timeout := time.NewTimer(wait + probeTimeout)
	defer timeout.Stop()
	for range streams {
		select {
		case m := <-answers:
			i, err := strconv.Atoi(strings.TrimPrefix(m.Subject, inbox))
			if err == nil && strings.Contains(m.Header.Get("Description"), "Exceeds MaxBytes") {
				ready = append(ready, streams[i])
				timeout.Reset(probeGrace)
			}
		case <-timeout.C:
			return ready, nil
		case <-ctx.Done():
			return ready, nil
		}
	}
	return ready, nil
}

// pull requests up to n messages from one consumer, and handles them until the consumer has ended
// the request.
func (f *fetch) pull(stream string, n int) error {
	inbox, answers := f.Conn.NewInbox(), make(chan *nats.Msg, n+1) // and the final status
	sub, err := f.Conn.ChanSubscribe(inbox, answers)
	if err != nil {
		return err
	}
	defer func() { _ = sub.Unsubscribe() }() // fails only on a closed connection
	if err := f.request(stream, inbox, pullRequest{Batch: n, NoWait: true, Expires: pullExpiry}); err != nil {
		return err
	}
	for range n {
		select {
		case m := <-answers:
			if m.Reply == "" {
				return nil
			}
			f.dispatch(m)
		case <-time.After(pullExpiry + replyTimeout):
			return fmt.Errorf("the consumer of %s did not answer; messages that it may have sent are redelivered after the ack wait: fetch again", stream)
		}
	}
	return nil
}

// dispatch delivers a message to the member, acknowledges it, or returns it.
func (f *fetch) dispatch(m *nats.Msg) {
	meta, err := m.Metadata()
	switch {
	case err != nil: // not from a consumer
	case f.filter != nil && !f.filter.Matches(headers(m, meta.Sequence.Stream)):
		f.result.Passed++
		_ = f.Conn.Publish(m.Reply, nil) // on failure it is redelivered and filtered again
	case f.result.Entries < f.batch && f.sender.HasInterest(f.inbox):
		f.result.Entries++
		f.sender.SendMsg(f.inbox, m)
	default:
		if f.work.Group.MaxDeliver > 0 {
			_, _ = f.Conn.Request(group.CancelSubject(meta.Stream, f.group), fmt.Append(nil, meta.Sequence.Stream), replyTimeout) // on failure the delivery counts towards MaxDeliver
		}
		_ = f.Conn.Publish(m.Reply, []byte("-NAK")) // on failure it is redelivered after the ack wait
	}
}

// headers returns the producer's headers, which a replica stores in another form.
func headers(m *nats.Msg, offset uint64) filter.Headers {
	header := m.Header
	if e, err := entry.FromStored(geo.Offset(offset), []byte(m.Subject), entry.Block(header), m.Data); err == nil {
		header, _ = nats.DecodeHeadersMsg(e.Header) // invalid headers count as none
	}
	return func(name string) (value string, ok bool) {
		if values := header[name]; len(values) > 0 {
			return values[0], true
		}
		return "", false
	}
}
