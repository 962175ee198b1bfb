package client

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// large is what a message has whose way to the broker may take longer than a broker that
// works is silent for.
const large = 64 << 10

// door is one address of a Producer, with a connection while that serves.
type door struct {
	address string
	options []nats.Option
	logger  *slog.Logger
	// passBy is called when the address is lost, or takes its time to connect, or fails to.
	passBy func()
	// closing ends when the Producer does.
	closing context.Context
	close   context.CancelFunc

	mu     sync.Mutex
	newest *line // nil before the first
}

// line is one connection, or the try to open it, for all who want to publish. It is never
// opened again by itself, so that whoever waits for an answer hears at once that none will
// come.
type line struct {
	tried  chan struct{} // closed once err, or nc and js, are set
	err    error
	nc     *nats.Conn
	js     jetstream.JetStream
	broker Broker
	pulse  pulse
	// gone ends when another line is due.
	gone context.Context
	lost context.CancelFunc
}

func newDoor(address string, cfg *ProducerConfig, passBy func()) *door {
	d := &door{address: address, options: cfg.Options, logger: cfg.Logger, passBy: passBy}
	d.closing, d.close = context.WithCancel(context.Background())
	return d
}

// open waits for the connection, but not for longer than patience. The try to open it goes
// on behind that.
func (d *door) open(ctx context.Context, patience time.Duration) (*line, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	l := d.line()
	select {
	case <-l.tried:
	case <-d.closing.Done():
	case <-ctx.Done():
		return nil, notYet(ctx, d.address)
	}
	if d.closing.Err() != nil {
		return nil, ErrClosed
	}
	return l, l.err
}

// line is the newest one.
func (d *door) line() *line {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.newest == nil || d.newest.gone.Err() != nil {
		l := &line{tried: make(chan struct{})}
		l.gone, l.lost = context.WithCancel(context.Background())
		d.newest = l
		go d.dial(l)
	}
	return d.newest
}

func (d *door) dial(l *line) {
	defer close(l.tried)
	options := append([]nats.Option{nats.NoReconnect()}, d.options...)
	options = append(l.pulse.pulsing(options), nats.ClosedHandler(func(nc *nats.Conn) {
		if d.closing.Err() == nil {
			d.logger.Warn("a region is lost", "error", lostFrom(nc))
		}
		l.lost()
		d.passBy()
	}))
	late := time.AfterFunc(addressPatience, d.passBy)
	defer late.Stop()
	if l.nc, l.err = reach(d.closing, d.address, "geomq producer", options...); l.err != nil {
		time.AfterFunc(sessionPause, l.lost)
		d.passBy()
		return
	}
	l.broker = brokerOf(l.nc)
	stop := context.AfterFunc(d.closing, l.nc.Close)
	context.AfterFunc(l.gone, func() { stop() })
	if l.js, l.err = jetstream.New(l.nc); l.err != nil {
		l.err = fmt.Errorf("publish through %s: %w", d.address, l.err)
		l.nc.Close()
	}
}

// publish sends a message once, and tells by which line. An address that takes its time to connect is passed by.
func (d *door) publish(ctx context.Context, subject string, cfg *PublishConfig) (Ack, *line, error) {
	l, err := d.open(ctx, addressPatience)
	if err != nil {
		return Ack{}, nil, err
	}
	if len(cfg.Body) > large {
		l.pulse.allow(cfg.AckTimeout)
	}
	inner, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.gone, func() { cancel(errLost) })()
	ack, err := publishOne(inner, l.js, subject, cfg, jetstream.WithRetryAttempts(0))
	return ack, l, err
}
