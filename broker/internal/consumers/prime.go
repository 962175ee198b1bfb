package consumers

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/internal/jsapi"
	"geomq/geo"
)

const (
	// primeBatch is the number of entries per fetch.
	primeBatch = 500
	// primeFetchTimeout limits one fetch, which returns nothing if all remaining entries have other topics.
	primeFetchTimeout = 500 * time.Millisecond
	// primeTimeout limits the whole operation, during which members wait.
	primeTimeout = 5 * time.Second
	// drainTimeout limits the wait for requests that reached the consumer before its members were held back.
	drainTimeout = time.Second
)

// PrimeConsumer sets a paused consumer's state so that exactly the offsets in done are acknowledged. It returns the
// number of those offsets that will be redelivered. That is 0 unless a member waits at the consumer itself, the
// operation times out, or MaxDeliver or MaxAckPending is 1. A floor beyond the log's end is rejected with ErrBeyondEnd.
// An interrupted call can be repeated.
func (l *Log) PrimeConsumer(ctx context.Context, name string, done geo.Ranges) (redelivered uint64, err error) {
	floor := geo.Offset(0)
	if len(done) > 0 && done[0].First == 1 {
		floor, done = done[0].Last, done[1:]
	}
	if err := l.ResetConsumer(ctx, name, floor); err != nil || len(done) == 0 {
		return 0, err
	}
	if alone, err := l.canPrime(ctx, name); err != nil || !alone {
		return done.Len(), err
	}
	// Members are still held back (gate.HeldPulls).
	if err := l.pauseConsumer(ctx, name, time.Time{}); err != nil {
		return 0, err
	}
	through, err := l.ackAll(ctx, name, floor, done)
	if err != nil {
		err = fmt.Errorf("set the position of the consumer %s of %s: %w", name, l.id, err)
	}
	if paused := l.pauseConsumer(ctx, name, time.Now().AddDate(pauseYears, 0, 0)); err == nil {
		err = paused
	}
	return done.Len() - done.Intersect(geo.Range{First: 1, Last: through}).Len(), err
}

// canPrime reports whether the consumer would deliver only to this process, and its limits allow priming.
func (l *Log) canPrime(ctx context.Context, name string) (bool, error) {
	if !l.members.Holds(l.consumer(name)) {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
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

// ackAll fetches the entries after floor up to the end of done, acknowledges those in done and naks the others. It
// returns the last offset handled.
func (l *Log) ackAll(ctx context.Context, name string, floor geo.Offset, done geo.Ranges) (through geo.Offset, err error) {
	ctx, cancel := context.WithTimeout(ctx, primeTimeout)
	defer cancel()
	inbox := jsapi.NewInbox()
	sub, err := l.api.Conn.SubscribeSync(inbox)
	if err != nil {
		return floor, err
	}
	defer sub.Unsubscribe()
	p := &priming{log: l, name: name, done: done, inbox: inbox, sub: sub, through: floor}
	for more := true; more && err == nil; {
		more, err = p.fetch(ctx)
	}
	if err == nil {
		err = p.settle(ctx)
	}
	return p.through, err
}

// priming is the state of one ackAll call.
type priming struct {
	log     *Log
	name    string
	done    geo.Ranges
	inbox   string
	sub     *nats.Subscription
	through geo.Offset
	acked   string   // ack subject of the last acknowledged entry
	open    []string // ack subjects of the entries to nak
}

// fetch handles one batch and reports whether to continue.
func (p *priming) fetch(ctx context.Context) (more bool, err error) {
	conn, last := p.log.api.Conn, p.done[len(p.done)-1].Last
	if p.through >= last {
		return false, nil
	}
	n := int(min(last-p.through, primeBatch))
	request, _ := json.Marshal(server.JSApiConsumerGetNextRequest{Batch: n, Expires: primeFetchTimeout}) // cannot fail: only numbers
	if err := conn.PublishRequest(jsapi.RawPrefix+jsapi.NextEndpoint+p.log.id.Stream()+"."+p.name, p.inbox, request); err != nil {
		return false, err
	}
	for range n {
		m, err := p.sub.NextMsgWithContext(ctx)
		if err != nil {
			return false, nil // timed out: the rest will be redelivered
		}
		d, ok := jsapi.ParseDelivery([]byte(m.Reply))
		if !ok { // the request expired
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

// settle naks the open entries and waits until the consumer has processed all acks.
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
