package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"

	"geomq/geo/entry"
	"geomq/geo/refusals"
	"geomq/geo/sleep"
)

// ProducerConfig says where a Producer publishes.
type ProducerConfig struct {
	// URL is the address of a broker or gateway, or several parted by commas, of
	// one region or of many. The first one that answers is used until it fails, or one
	// in front of it is well again.
	URL string
	// Stay keeps the Producer at an address for as long as that serves.
	Stay bool
	// AckTimeout is how long an address may take to acknowledge a message before
	// that is sent again by the next one, 5 s if 0. One that gives no sign of life for
	// 3 s is given up before.
	AckTimeout time.Duration
	// UnderWay is how many messages of ProduceAsync may be under way, 4,000 if 0.
	UnderWay int
	// Logger is told when an address is lost, and where producing goes on; nil is silent.
	Logger *slog.Logger
	Hooks  Hooks
	// Options are added to the connections'.
	Options []nats.Option
}

// Message is what a program publishes.
type Message struct {
	// Subject is the topic; with Key the message goes to Subject.Token(Key).
	Subject string
	Key     *string
	Body    []byte
	// Header holds further headers. A Nats-Msg-Id among them is the message's
	// idempotency key; without one it gets a UUIDv7.
	Header map[string][]string
	// Terms have it come later.
	Terms Terms
}

// Producer publishes messages through outages of a broker and of a region. Any
// number of goroutines may use it; messages that one of them produces one after
// the other keep their order within a log.
type Producer struct {
	cfg   ProducerConfig
	doors []*door
	// first is the door to begin with.
	first atomic.Int64
	// used is the line that took a message last.
	used atomic.Pointer[line]
	// flow is what ProduceAsync has under way.
	flow flow
}

// NewProducer connects to the first address that answers. The error wraps
// ErrUnreachable. Whoever calls it closes the Producer.
func NewProducer(ctx context.Context, cfg ProducerConfig) (*Producer, error) {
	if cfg.AckTimeout <= 0 {
		cfg.AckTimeout = ackTimeout
	}
	cfg.Logger, cfg.Options = logging(cfg.Logger, cfg.Options)
	p := &Producer{cfg: cfg}
	for i, address := range addresses(cfg.URL) {
		p.doors = append(p.doors, newDoor(address, &p.cfg, func() { p.passBy(i) }))
	}
	p.flow.start(p)
	err := p.enter(ctx, addressPatience) // who takes longer is passed by
	if err != nil {
		err = p.enter(ctx, time.Hour) // nats.go gives up before
	}
	if err != nil {
		p.Close()
		return nil, err
	}
	if len(p.doors) > 1 && !cfg.Stay {
		go p.comeHome()
	}
	return p, nil
}

// enter opens the first door that opens in time.
func (p *Producer) enter(ctx context.Context, patience time.Duration) error {
	var failed []error
	for i, d := range p.doors {
		l, err := d.open(ctx, patience)
		if err == nil {
			p.first.Store(int64(i))
			p.used.Store(l)
			return nil
		}
		failed = append(failed, err)
	}
	return errors.Join(failed...)
}

// passBy has everybody begin with the next address instead of this one, and connects to it
// whether somebody waits or not: who has short deadlines never waits long enough.
func (p *Producer) passBy(at int) {
	next := (at + 1) % len(p.doors)
	if p.doors[at].closing.Err() == nil && p.first.CompareAndSwap(int64(at), int64(next)) {
		p.doors[next].line()
	}
}

// Produce publishes m and returns once a log has acknowledged it. As long as none
// has, and ctx lives, it sends m again under the same key, by one address after
// the other: so m may come to stand in the logs of two regions, where Consume and
// the merged view see it once. ctx should have a deadline.
//
// Errors wrap ErrSubject, ErrHeader, ErrDenied or ErrClosed; ErrNoLog, where every answer
// until ctx ended was that no log takes the subject; ErrNoAck, where m may be in a log:
// calling Produce again with the Nats-Msg-Id of the Ack is safe; or are a log's refusal,
// which would be the same again. An error that does not wrap ErrNoAck means that m was not stored.
// One that does may also wrap the refusal of a later attempt, so check for ErrNoAck first.
// To retry a message with Terms, see Drop.
func (p *Producer) Produce(ctx context.Context, m Message) (Ack, error) {
	done := p.cfg.Hooks.produce(ctx, &m)
	cfg, ack, err := p.ready(m)
	if err == nil {
		ack, err = p.deliver(ctx, &cfg, ack, false)
	}
	if done != nil {
		done(ack, err)
	}
	return ack, err
}

// ready is a message with its key, under which it may be sent any number of times. The Ack says what is known of it so far.
func (p *Producer) ready(m Message) (cfg PublishConfig, ack Ack, err error) {
	cfg = PublishConfig{Key: m.Key, Body: m.Body, AckTimeout: p.cfg.AckTimeout}
	cfg.Subject, cfg.Header = m.Terms.of(m.Subject, maps.Clone(m.Header))
	subject, err := cfg.subject()
	if err != nil {
		return cfg, ack, err
	}
	ack.Subject = subject
	ack.MsgID, err = cfg.identify()
	return cfg, ack, err
}

// deliver sends a message to one address after the other. doubt says that it may be in a log already.
func (p *Producer) deliver(ctx context.Context, cfg *PublishConfig, ack Ack, doubt bool) (Ack, error) {
	for at, tries := int(p.first.Load()), 1; ; at, tries = (at+1)%len(p.doors), tries+1 {
		cfg.markRetry(doubt)
		got, by, err := p.doors[at].publish(ctx, ack.Subject, cfg)
		if err == nil {
			if tries > 1 {
				p.first.Store(int64(at))
			}
			p.taken(at, by, got)
			return got, nil
		}
		doubt = doubt || errors.Is(err, ErrNoAck)
		final := refusalOf(err) == refusals.Final || errors.Is(err, ErrClosed) || ctx.Err() != nil
		if final || tries%len(p.doors) == 0 && !sleep.For(ctx, sessionPause) {
			return ack, doubtful(err, ack, doubt)
		}
	}
}

// doubtful is err, which says that the message may be in a log if that is so.
func doubtful(err error, ack Ack, doubt bool) error {
	if doubt && !errors.Is(err, ErrNoAck) {
		return fmt.Errorf("%w for message %s to %s, which an earlier attempt may have stored; the last attempt: %w", ErrNoAck, ack.MsgID, ack.Subject, err)
	}
	return err
}

// firstFailure combines the errors of several messages. It keeps the first one, and adds the first
// that wraps ErrNoAck, so that a rejection does not hide an unknown outcome.
func firstFailure(first, next error) error {
	switch {
	case first == nil:
		return next
	case errors.Is(next, ErrNoAck) && !errors.Is(first, ErrNoAck):
		return errors.Join(first, next)
	}
	return first
}

// taken notes where a message was taken. What an address still acknowledges that the Producer has left is no news.
func (p *Producer) taken(at int, by *line, ack Ack) {
	before := p.used.Load()
	if before != by && int(p.first.Load()) == at && p.used.CompareAndSwap(before, by) && before.broker != by.broker {
		p.cfg.Logger.Info("producing goes on at another address", "address", by.broker.Address, "log", ack.Stream)
		p.cfg.Hooks.move(before.broker, by.broker)
	}
}

// identify gives every message of c the same id, unless it has one.
func (c *PublishConfig) identify() (string, error) {
	if ids := c.Header[entry.MessageID]; len(ids) > 0 && ids[0] != "" {
		return ids[0], nil
	}
	id, err := uuid.NewV7()
	if err != nil {
		return "", fmt.Errorf("make a message id: %w", err)
	}
	if c.Header == nil {
		c.Header = map[string][]string{}
	}
	c.Header[entry.MessageID] = []string{id.String()}
	return id.String(), nil
}
