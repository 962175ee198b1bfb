package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo"
)

const (
	// waitForWork is how long one request for an entry waits at the broker, and so how long an idle member takes to end.
	waitForWork = 2 * time.Second
	// answerPatience is how much longer its answer may take.
	answerPatience = 3 * time.Second
)

// fetcher asks a group's consumer for entries, and hears each request out. nats.go's own Fetch drops what is on its way when its
// context ends: that would count as delivered, and wait for the ack wait.
type fetcher struct {
	nc      *nats.Conn
	stream  string
	subject string // of requests
	inbox   string // with a request's number behind it
	answers *nats.Subscription
	asked   int
}

// delivery is an entry that a member was given.
type delivery struct {
	msg  *nats.Msg
	meta *nats.MsgMetadata
	at   spot
	deed *deed
}

func (d *delivery) Subject() string      { return d.msg.Subject }
func (d *delivery) Headers() nats.Header { return d.msg.Header }
func (d *delivery) Data() []byte         { return d.msg.Data }

// newFetcher listens for as long as the connection lasts.
func newFetcher(nc *nats.Conn, stream, name string) (f *fetcher, err error) {
	f = &fetcher{nc: nc, stream: stream, subject: "$JS.API.CONSUMER.MSG.NEXT." + stream + "." + name, inbox: nc.NewInbox() + "."}
	if f.answers, err = nc.SubscribeSync(f.inbox + "*"); err != nil {
		return nil, err
	}
	return f, f.answers.SetPendingLimits(-1, -1) // no more comes than was asked for
}

// fetch waits for an entry, and takes those along that wait behind it. There may be none, and some beside an error.
func (f *fetcher) fetch(most int) ([]*delivery, error) {
	batch, err := f.ask(1, fmt.Sprintf(`"expires": %d`, waitForWork), waitForWork)
	if len(batch) == 0 || most == 1 {
		return batch, err
	}
	more, err := f.ask(most-1, `"no_wait": true`, 0)
	return append(batch, more...), err
}

// ask sends one request, and returns when that has ended.
func (f *fetcher) ask(count int, terms string, wait time.Duration) (batch []*delivery, err error) {
	f.asked++
	reply := fmt.Sprint(f.inbox, f.asked)
	if err := f.nc.PublishRequest(f.subject, reply, fmt.Appendf(nil, `{"batch": %d, %s}`, count, terms)); err != nil {
		return nil, err
	}
	for len(batch) < count {
		ctx, cancel := context.WithTimeout(context.Background(), wait+answerPatience)
		m, err := f.answers.NextMsgWithContext(ctx)
		if cancel(); errors.Is(err, context.DeadlineExceeded) {
			break // the request is lost
		}
		if err != nil {
			return batch, err
		}
		if meta, err := m.Metadata(); err == nil {
			batch = append(batch, &delivery{msg: m, meta: meta, at: spot{f.stream, geo.Offset(meta.Sequence.Stream)}})
			continue
		}
		switch status := m.Header.Get("Status"); {
		case m.Subject != reply: // the late end of an earlier request
		case status == "404" || status == "408": // there are no more
			return batch, nil
		default:
			return batch, fmt.Errorf("the consumer answers %s %s", status, m.Header.Get("Description"))
		}
	}
	return batch, nil
}
