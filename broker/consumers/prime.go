package consumers

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/jsapi"
	"geomq/geo"
)

const (
	// primeAtOnce is how many entries are asked for at a time.
	primeAtOnce = 500
	// primePatience is how long the next of them may take. There are none where all that
	// follows is of other topics.
	primePatience = 500 * time.Millisecond
	// primeAtMost bounds the whole, since members wait meanwhile.
	primeAtMost = 5 * time.Second
	// leavePatience is how long members that wait at the consumer itself, from before it
	// took turns, may stay.
	leavePatience = time.Second
)

// PrimeConsumer gives a paused consumer a position: done, and nothing else, counts as
// acknowledged. It returns how many offsets of done will be delivered again: none, unless
// somebody waits at the consumer itself, the way is too long, JetStream would take
// what is open for delivered too often, or it delivers one entry after the other. A floor beyond the log's end is refused with
// ErrBeyondEnd. Broken off anywhere, it is done again.
func (l *Log) PrimeConsumer(ctx context.Context, name string, done geo.Ranges) (again uint64, err error) {
	floor := geo.Offset(0)
	if len(done) > 0 && done[0].First == 1 {
		floor, done = done[0].Last, done[1:]
	}
	if err := l.ResetConsumer(ctx, name, floor); err != nil || len(done) == 0 {
		return 0, err
	}
	if alone, err := l.aloneAt(ctx, name); err != nil || !alone {
		return done.Len(), err
	}
	// Members are kept out of it (package members).
	if err := l.pauseConsumer(ctx, name, time.Time{}); err != nil {
		return 0, err
	}
	through, err := l.ackAll(ctx, name, floor, done)
	if err != nil {
		err = fmt.Errorf("give the consumer %s of %s its position: %w", name, l.id, err)
	}
	if paused := l.pauseConsumer(ctx, name, time.Now().AddDate(pauseYears, 0, 0)); err == nil {
		err = paused
	}
	return done.Len() - done.Intersect(geo.Range{First: 1, Last: through}).Len(), err
}

// aloneAt tells whether what the consumer delivers comes to nobody but us.
func (l *Log) aloneAt(ctx context.Context, name string) (bool, error) {
	if !l.members.Keeps(l.consumer(name)) {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, leavePatience)
	defer cancel()
	for {
		info, err := l.consumerInfo(ctx, name)
		if err != nil && ctx.Err() == nil {
			return false, err
		}
		if err == nil && info.NumWaiting == 0 {
			return info.Config.MaxDeliver != 1 && info.Config.MaxAckPending != 1, nil
		}
		select {
		case <-ctx.Done():
			return false, nil
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// ackAll takes entries behind floor until all of done have come, acknowledges those and
// gives the others back. It returns through which offset that is done.
func (l *Log) ackAll(ctx context.Context, name string, floor geo.Offset, done geo.Ranges) (through geo.Offset, err error) {
	ctx, cancel := context.WithTimeout(ctx, primeAtMost)
	defer cancel()
	inbox := jsapi.NewInbox()
	sub, err := l.api.Conn.SubscribeSync(inbox)
	if err != nil {
		return floor, err
	}
	defer sub.Unsubscribe()
	p := &priming{log: l, name: name, done: done, inbox: inbox, sub: sub, through: floor}
	for more := true; more && err == nil; {
		more, err = p.some(ctx)
	}
	if err == nil {
		err = p.settle(ctx)
	}
	return p.through, err
}

// priming is the work of ackAll.
type priming struct {
	log     *Log
	name    string
	done    geo.Ranges
	inbox   string
	sub     *nats.Subscription
	through geo.Offset
	acked   string   // where the last entry was acknowledged
	open    []string // where entries are given back
}

// some takes the next entries; it is false where no more are wanted, or come.
func (p *priming) some(ctx context.Context) (more bool, err error) {
	conn, last := p.log.api.Conn, p.done[len(p.done)-1].Last
	if p.through >= last {
		return false, nil
	}
	n := int(min(last-p.through, primeAtOnce))
	request, _ := json.Marshal(server.JSApiConsumerGetNextRequest{Batch: n, Expires: primePatience}) // numbers: can't fail
	if err := conn.PublishRequest(jsapi.RawPrefix+jsapi.NextEndpoint+p.log.id.Stream()+"."+p.name, p.inbox, request); err != nil {
		return false, err
	}
	for range n {
		m, err := p.sub.NextMsgWithContext(ctx)
		if err != nil {
			return false, nil // it takes too long: the rest is delivered again
		}
		d, ok := jsapi.ParseDelivery([]byte(m.Reply))
		if !ok { // nothing came for a while
			return false, nil
		}
		if err := p.take(geo.Offset(d.Stream), m.Reply); err != nil {
			return false, err
		}
	}
	return true, nil
}

func (p *priming) take(o geo.Offset, reply string) error {
	p.through = max(p.through, o)
	if !p.done.Contains(o) {
		p.open = append(p.open, reply)
		return nil
	}
	p.acked = reply
	return p.log.api.Conn.Publish(reply, nil)
}

// settle gives back what is open, and returns when the consumer has heard everything.
func (p *priming) settle(ctx context.Context) error {
	conn := p.log.api.Conn
	for _, reply := range p.open {
		if err := conn.Publish(reply, server.AckNak); err != nil {
			return err
		}
	}
	if p.acked == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), jsapi.Timeout)
	defer cancel()
	_, err := conn.RequestWithContext(ctx, p.acked, nil)
	return err
}
