package fetches

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/filter"
	"geomq/geo/group"
	"geomq/geo/sleep"
	"geomq/node/requests"
)

const (
	// mostFetches is how many members may wait at once.
	mostFetches = 1000
	// courierPause is how often a broker is asked that has no way to members yet.
	courierPause = 100 * time.Millisecond
	// A request for a first entry lasts for shortWait, since nobody can take one back. Where nothing comes the next
	// ones last longer, up to longWait: each costs all consumers of the group an answer.
	shortWait, longWait = time.Second, 8 * time.Second
	// answerPatience is how much longer consumers may take. One without a word has all entries under way that may
	// be, or rests. In strict order most have, so that orderedPatience is short.
	answerPatience, orderedPatience = 250 * time.Millisecond, 20 * time.Millisecond
	// mostAhead is how many entries are asked for at once where none before them met the condition.
	mostAhead = 64
	// leavePatience is how long a broker may take to say that nothing more is on its way.
	leavePatience = 10 * time.Second
	// backPatience is how long a region may take to hear that a delivery doesn't count.
	backPatience = time.Second
)

// Config is what entries are fetched with. All fields are needed.
type Config struct {
	Conn *nats.Conn // to a broker of the region
	// Subject is where members' requests arrive there, followed by the name of a group.
	Subject string
	// Work is what a group has to do for who listens at inbox.
	Work func(group, inbox string) Work
	// Courier finds a way to members.
	Courier func() (Courier, error)
}

// Work is where a group has entries.
type Work struct {
	Group *group.Definition // nil where there is none
	// Here are the streams whose entries go to this region's members, Elsewhere those whose may yet.
	Here, Elsewhere []string
}

// Courier brings entries to members.
type Courier interface {
	// Hears tells whether anybody listens at inbox, and Bring sends something there.
	Hears(inbox string) bool
	Bring(inbox string, m *nats.Msg)
}

// Run answers members until ctx ends. Every node of a region does that has a way to them; each request goes to one.
func Run(ctx context.Context, cfg Config) error {
	for _, err := cfg.Courier(); err != nil; _, err = cfg.Courier() {
		if !sleep.For(ctx, courierPause) {
			return nil
		}
	}
	return requests.Serve(ctx, cfg.Conn, cfg.Subject, mostFetches, func(m *nats.Msg) { cfg.answer(ctx, m) }, func(m *nats.Msg) {
		refuse(m, fmt.Errorf("%d members wait already: ask again later", mostFetches))
	})
}

func refuse(m *nats.Msg, why error) {
	text, _ := json.Marshal(group.Fetched{Error: why.Error()}) // strings and numbers: can't fail
	_ = m.Respond(text)                                        // the member may be gone
}

func (c Config) answer(ctx context.Context, m *nats.Msg) {
	f := &fetch{Config: c, group: strings.TrimPrefix(m.Subject, c.Subject), inbox: m.Reply}
	wants, expires, err := group.ParseFetch(m.Data)
	if err == nil && wants.Filter != "" {
		f.filter, err = filter.Parse(wants.Filter)
	}
	f.work = c.Work(f.group, f.inbox)
	if err == nil && len(f.work.Here)+len(f.work.Elsewhere) == 0 {
		err = fmt.Errorf("there is no group %s, or you may not read its logs; see geomq group ls", f.group)
	}
	if err == nil {
		f.courier, err = c.Courier()
	}
	if err != nil {
		refuse(m, err)
		return
	}
	f.batch = min(wants.Batch, f.work.Group.MaxAckPending)
	ctx, cancel := context.WithTimeout(ctx, expires)
	defer cancel()
	if err := f.run(ctx); err != nil {
		f.told.Error = err.Error()
	}
	text, _ := json.Marshal(f.told) // as above
	f.courier.Bring(f.inbox, &nats.Msg{Subject: f.inbox, Data: text})
}

// fetch is one request of a member.
type fetch struct {
	Config
	courier Courier
	group   string
	inbox   string
	filter  *filter.Filter // nil: all entries are wanted
	work    Work
	batch   int
	told    group.Fetched
}

// run brings what is there, or the first entries that come until ctx ends.
func (f *fetch) run(ctx context.Context) error {
	until, _ := ctx.Deadline()
	wait := shortWait
	for ahead := 0; f.told.Entries < f.batch && f.courier.Hears(f.inbox); {
		before := f.told
		for _, at := range rand.Perm(len(f.work.Here)) { // so that none waits for the others to be empty
			if left := f.batch - f.told.Entries; left > 0 {
				if err := f.take(f.work.Here[at:at+1], next{Batch: max(left, ahead), NoWait: true}); err != nil {
					return err
				}
			}
		}
		switch {
		case ctx.Err() != nil || f.told == before && f.told.Entries > 0:
			return nil
		case f.told.Entries > before.Entries:
			ahead = 0
		case f.told.Passed > before.Passed:
			ahead = min(2*ahead+1, mostAhead, f.work.Group.MaxAckPending)
		default:
			begun := time.Now()
			asks := next{Batch: 1, NoWait: true, Expires: min(wait, time.Until(until))}
			wait = min(2*wait, longWait)
			if err := f.take(slices.Concat(f.work.Here, f.work.Elsewhere), asks); err != nil {
				return err
			}
			if f.told == before {
				sleep.For(ctx, shortWait-time.Since(begun)) // consumers where nobody more can wait say so at once
			}
		}
	}
	return nil
}

// next is JetStream's request for entries. With NoWait it ends where there are no more; with Expires, too, it
// waits for a first one.
type next struct {
	Batch   int           `json:"batch"`
	NoWait  bool          `json:"no_wait"`
	Expires time.Duration `json:"expires,omitempty"`
}

// take asks the group's consumers until each has given all that it wants to, or, where they wait, one has
// given something.
func (f *fetch) take(streams []string, asks next) error {
	inbox, answers := f.Conn.NewInbox(), make(chan *nats.Msg, len(streams)*(asks.Batch+1)) // and a last word of each
	sub, err := f.Conn.ChanSubscribe(inbox, answers)
	if err != nil {
		return err
	}
	request, _ := json.Marshal(asks) // numbers: can't fail
	for _, stream := range streams {
		if err := f.Conn.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+stream+"."+f.group, inbox, request); err != nil {
			return err
		}
	}
	patience := asks.Expires + answerPatience
	if f.work.Group.Ordered {
		patience = asks.Expires + orderedPatience
	}
	for open, left := len(streams), asks.Batch; open > 0 && left > 0; {
		select {
		case m := <-answers:
			if m.Reply == "" {
				open-- // a consumer has nothing more to give
				continue
			}
			f.judge(m)
			left--
		case <-time.After(patience):
			open = 0
		}
	}
	// What is on its way yet is taken, too: else it would be under way, and nobody would know.
	if err := errors.Join(sub.Drain(), f.Conn.FlushTimeout(leavePatience)); err != nil {
		return err
	}
	for len(answers) > 0 {
		if m := <-answers; m.Reply != "" {
			f.judge(m)
		}
	}
	return nil
}

// judge brings an entry to the member, acknowledges it, or gives it back.
func (f *fetch) judge(m *nats.Msg) {
	meta, err := m.Metadata()
	switch {
	case err != nil: // not from a consumer
	case f.filter != nil && !f.filter.Matches(headers(m, meta.Sequence.Stream)):
		f.told.Passed++
		_ = f.Conn.Publish(m.Reply, nil) // else it comes again, and is judged again
	case f.told.Entries < f.batch && f.courier.Hears(f.inbox):
		f.told.Entries++
		f.courier.Bring(f.inbox, m)
	default:
		if f.work.Group.MaxDeliver > 0 {
			_, _ = f.Conn.Request(group.BrokenOff(meta.Stream, f.group), fmt.Append(nil, meta.Sequence.Stream), backPatience) // else it counts
		}
		_ = f.Conn.Publish(m.Reply, []byte("-NAK")) // else it comes after the ack wait
	}
}

// headers are those that the producer gave an entry: a replica has it in another form.
func headers(m *nats.Msg, offset uint64) filter.Headers {
	header := m.Header
	if e, err := entry.FromStored(geo.Offset(offset), []byte(m.Subject), entry.Block(header), m.Data); err == nil {
		header, _ = nats.DecodeHeadersMsg(e.Header) // what isn't one has no names
	}
	return func(name string) (value string, there bool) {
		if values := header[name]; len(values) > 0 {
			return values[0], true
		}
		return "", false
	}
}
