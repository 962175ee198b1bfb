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
	"geomq/geo/jserr"
	"geomq/internal/sys"
)

// ProducerConfig configures a Producer.
type ProducerConfig struct {
	// URL is a comma-separated list of broker or gateway addresses, in one or more regions. The first reachable address
	// is used until it fails or an earlier one recovers.
	URL string
	// Stay disables failback: the Producer uses an address until it fails.
	Stay bool
	// AckTimeout is how long to wait for an acknowledgement before retrying at the next address, 5 s if 0. An address
	// that sends nothing at all for 3 s is abandoned sooner.
	AckTimeout time.Duration
	// UnderWay is the maximum number of ProduceAsync messages in flight, 4,000 if 0.
	UnderWay int
	// Logger receives messages about lost connections and failovers. If nil, they are discarded.
	Logger *slog.Logger
	Hooks  Hooks
	// Options are additional connection options.
	Options []nats.Option
}

// Message is a message to publish.
type Message struct {
	// Subject is the topic; with Key the message goes to Subject.Token(Key).
	Subject string
	Key     *string
	Body    []byte
	// Header holds additional headers. Nats-Msg-Id is the idempotency key; if it is missing, a UUIDv7 is generated.
	Header map[string][]string
	// Terms make the message delayed or transactional.
	Terms DeliveryOptions
}

// Producer publishes messages, and fails over when a broker or a region goes down. It is safe for concurrent use.
// Messages that one goroutine produces keep their order within a log.
type Producer struct {
	cfg       ProducerConfig
	endpoints []*endpoint
	// active is the index of the endpoint to try first.
	active atomic.Int64
	// used is the connection that last stored a message.
	used atomic.Pointer[connection]
	// pipeline holds the messages of ProduceAsync.
	pipeline pipeline
}

// NewProducer connects to the first reachable address. The error wraps ErrUnreachable. The caller must close the
// Producer.
func NewProducer(ctx context.Context, cfg ProducerConfig) (*Producer, error) {
	if cfg.AckTimeout <= 0 {
		cfg.AckTimeout = ackTimeout
	}
	cfg.Logger, cfg.Options = withLogger(cfg.Logger, cfg.Options)
	p := &Producer{cfg: cfg}
	for i, address := range addresses(cfg.URL) {
		p.endpoints = append(p.endpoints, newEndpoint(address, &p.cfg, func() { p.failOver(i) }))
	}
	p.pipeline.start(p)
	err := p.connectFirst(ctx, fallbackDelay) // skip slow addresses
	if err != nil {
		err = p.connectFirst(ctx, time.Hour) // nats.go times out sooner
	}
	if err != nil {
		p.Close()
		return nil, err
	}
	if len(p.endpoints) > 1 && !cfg.Stay {
		go p.runFailback()
	}
	return p, nil
}

// connectFirst activates the first endpoint that connects within timeout.
func (p *Producer) connectFirst(ctx context.Context, timeout time.Duration) error {
	var failed []error
	for i, d := range p.endpoints {
		l, err := d.open(ctx, timeout)
		if err == nil {
			p.active.Store(int64(i))
			p.used.Store(l)
			return nil
		}
		failed = append(failed, err)
	}
	return errors.Join(failed...)
}

// failOver activates the address after at. It starts connecting even if no call is waiting, because callers with short
// deadlines would never wait long enough.
func (p *Producer) failOver(at int) {
	next := (at + 1) % len(p.endpoints)
	if p.endpoints[at].closing.Err() == nil && p.active.CompareAndSwap(int64(at), int64(next)) {
		p.endpoints[next].connection()
	}
}

// Produce publishes m and blocks until a log has acknowledged it. Until then it retries with the same idempotency key
// at each address in turn, so ctx should have a deadline. A retried message may be stored in two regions' logs; Consume
// and the merged view deliver it once.
//
// The error is a log's permanent rejection, or wraps ErrSubject, ErrHeader, ErrDenied, ErrClosed, ErrNoLog or ErrNoAck.
// ErrNoLog means that every reply until ctx ended was that no log stores the subject. ErrNoAck means that m may have
// been stored, and it is safe to call Produce again with the Nats-Msg-Id of the Ack. An error that does not wrap
// ErrNoAck means that m was not stored. One that does may also wrap the rejection of a later attempt, so check for
// ErrNoAck first. To retry a message with Terms, see Drop.
func (p *Producer) Produce(ctx context.Context, m Message) (Ack, error) {
	done := p.cfg.Hooks.produce(ctx, &m)
	cfg, ack, err := p.prepare(m)
	if err == nil {
		ack, err = p.deliver(ctx, &cfg, ack, false)
	}
	if done != nil {
		done(ack, err)
	}
	return ack, err
}

// prepare validates m and assigns its idempotency key, so that it can be resent safely. The Ack has the subject and the
// ID.
func (p *Producer) prepare(m Message) (cfg PublishConfig, ack Ack, err error) {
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

// deliver sends a message to each address in turn. indeterminate is true if an earlier attempt may have stored it.
func (p *Producer) deliver(ctx context.Context, cfg *PublishConfig, ack Ack, indeterminate bool) (Ack, error) {
	for at, tries := int(p.active.Load()), 1; ; at, tries = (at+1)%len(p.endpoints), tries+1 {
		cfg.markRetry(indeterminate)
		got, by, err := p.endpoints[at].publish(ctx, ack.Subject, cfg)
		if err == nil {
			if tries > 1 {
				p.active.Store(int64(at))
			}
			p.recordAck(at, by, got)
			return got, nil
		}
		indeterminate = indeterminate || errors.Is(err, ErrNoAck)
		final := refusalOf(err) == jserr.Final || errors.Is(err, ErrClosed) || ctx.Err() != nil
		if final {
			return ack, withNoAck(err, ack, indeterminate)
		}
		triedAll := tries%len(p.endpoints) == 0
		if triedAll && !sys.Sleep(ctx, reconnectDelay) {
			return ack, withNoAck(err, ack, indeterminate)
		}
	}
}

// withNoAck wraps ErrNoAck around err if an earlier attempt may have stored the message.
func withNoAck(err error, ack Ack, indeterminate bool) error {
	if indeterminate && !errors.Is(err, ErrNoAck) {
		return fmt.Errorf("%w for message %s to %s, which an earlier attempt may have stored; the last attempt: %w", ErrNoAck, ack.MsgID, ack.Subject, err)
	}
	return err
}

// firstFailure combines the errors of several messages. It keeps the first one, and adds the first
// that wraps ErrNoAck, so that a rejection does not hide an unknown outcome.
func firstFailure(active, next error) error {
	switch {
	case active == nil:
		return next
	case errors.Is(next, ErrNoAck) && !errors.Is(active, ErrNoAck):
		return errors.Join(active, next)
	}
	return active
}

// recordAck records the connection that stored a message, and reports a move if it changed. It ignores late
// acknowledgements from an address that the Producer has left.
func (p *Producer) recordAck(at int, by *connection, ack Ack) {
	before := p.used.Load()
	if before != by && int(p.active.Load()) == at && p.used.CompareAndSwap(before, by) && before.broker != by.broker {
		p.cfg.Logger.Info("producer switched to another address", "address", by.broker.Address, "log", ack.Stream)
		p.cfg.Hooks.move(before.broker, by.broker)
	}
}

// identify returns the message ID of c, generating one if necessary.
func (c *PublishConfig) identify() (string, error) {
	if ids := c.Header[entry.MessageID]; len(ids) > 0 && ids[0] != "" {
		return ids[0], nil
	}
	id, err := uuid.NewV7()
	if err != nil {
		return "", fmt.Errorf("generate a message id: %w", err)
	}
	if c.Header == nil {
		c.Header = map[string][]string{}
	}
	text := id.String()
	c.Header[entry.MessageID] = []string{text}
	return text, nil
}
