package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/dedupe"
	"geomq/geo"
)

const (
	// fetchWait is how long a pull request waits at the broker, and therefore how long an idle member takes to stop.
	fetchWait = 2 * time.Second
	// fetchReplyTimeout is the additional time allowed for the reply.
	fetchReplyTimeout = 3 * time.Second
)

// fetcher pulls messages from a group's consumer and always waits for a request to finish. Fetch in nats.go drops
// in-flight messages when its context ends; they would count as delivered and be redelivered only after the ack wait.
type fetcher struct {
	nc       *nats.Conn
	stream   string
	subject  string // for pull requests
	inbox    string // reply prefix, followed by the request number
	replies  *nats.Subscription
	requests int
}

// delivery is a message delivered to a member.
type delivery struct {
	msg  *nats.Msg
	meta *nats.MsgMetadata
	at   messagePosition
	task *task

	mu      sync.Mutex // guards settled; held while progress is reported
	settled bool
}

// reply sends the outcome of a delivery to the broker.
func (d *delivery) reply(outcome string) error {
	d.settle()
	return d.msg.Respond([]byte(outcome))
}

// inProgress restarts the ack wait. After an outcome it does nothing, because it would postpone the redelivery.
func (d *delivery) inProgress() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.settled {
		_ = d.msg.InProgress() // on a lost connection the final acknowledgement fails too
	}
}

// markRejected makes the acknowledgement say that the message was not processed, so that the group still receives its copies.
func (d *delivery) markRejected() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.msg.Reply = dedupe.UnprocessedAck(d.msg.Reply)
}

// settle stops inProgress without sending an outcome.
func (d *delivery) settle() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.settled = true
}

func (d *delivery) Subject() string      { return d.msg.Subject }
func (d *delivery) Headers() nats.Header { return d.msg.Header }
func (d *delivery) Data() []byte         { return d.msg.Data }

// newFetcher subscribes for the lifetime of the connection.
func newFetcher(nc *nats.Conn, stream, name string) (f *fetcher, err error) {
	f = &fetcher{nc: nc, stream: stream, subject: "$JS.API.CONSUMER.MSG.NEXT." + stream + "." + name, inbox: nc.NewInbox() + "."}
	if f.replies, err = nc.SubscribeSync(f.inbox + "*"); err != nil {
		return nil, err
	}
	return f, f.replies.SetPendingLimits(-1, -1) // bounded by the batch size
}

// within returns up to limit messages that arrive within wait.
func (f *fetcher) within(limit int, wait time.Duration) ([]*delivery, error) {
	return f.request(limit, fmt.Sprintf(`"expires": %d`, wait), wait)
}

// available returns up to limit messages without waiting for new ones. A consumer that reaches MaxAckPending does not
// end the request, which then takes fetchReplyTimeout.
func (f *fetcher) available(limit int) ([]*delivery, error) {
	return f.request(limit, `"no_wait": true`, 0)
}

// request sends one pull request and blocks until it finishes.
func (f *fetcher) request(count int, options string, wait time.Duration) (batch []*delivery, err error) {
	f.requests++
	reply := fmt.Sprint(f.inbox, f.requests)
	if err := f.nc.PublishRequest(f.subject, reply, fmt.Appendf(nil, `{"batch": %d, %s}`, count, options)); err != nil {
		return nil, err
	}
	for len(batch) < count {
		ctx, cancel := context.WithTimeout(context.Background(), wait+fetchReplyTimeout)
		m, err := f.replies.NextMsgWithContext(ctx)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			break // the request was lost
		}
		if err != nil {
			return batch, err
		}
		if meta, err := m.Metadata(); err == nil {
			batch = append(batch, &delivery{msg: m, meta: meta, at: messagePosition{f.stream, geo.Offset(meta.Sequence.Stream)}})
			continue
		}
		switch status := m.Header.Get("Status"); {
		case m.Subject != reply: // a late status of an earlier request
		case status == "404" || status == "408": // no more messages
			return batch, nil
		default:
			return batch, fmt.Errorf("the consumer returned status %s %s", status, m.Header.Get("Description"))
		}
	}
	return batch, nil
}
