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

// largeMessageSize is the size above which sending a message may take longer than the liveness timeout.
const large = 64 << 10

// endpoint is one address of a Producer and its current connection.
type door struct {
	address string
	options []nats.Option
	logger  *slog.Logger
	// failOver is called when the connection is lost, or when connecting is slow or fails.
	passBy func()
	// closing is cancelled when the Producer is closed.
	closing context.Context
	close   context.CancelFunc

	mu     sync.Mutex
	newest *line // nil before the first attempt
}

// connection is a connection, or a connection attempt, shared by all publishers. It never reconnects, so that callers
// waiting for a reply learn immediately that none will come.
type line struct {
	tried  chan struct{} // closed once err, or nc and js, are set
	err    error
	nc     *nats.Conn
	js     jetstream.JetStream
	broker Broker
	pulse  pulse
	// gone is cancelled when the connection must be replaced.
	gone context.Context
	lost context.CancelFunc
}

func newDoor(address string, cfg *ProducerConfig, passBy func()) *door {
	d := &door{address: address, options: cfg.Options, logger: cfg.Logger, passBy: passBy}
	d.closing, d.close = context.WithCancel(context.Background())
	return d
}

// open waits up to timeout for the connection. The attempt continues in the background after that.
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

// connection returns the current connection, and dials a new one if necessary.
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
			d.logger.Warn("connection to the region lost", "error", lostFrom(nc))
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

// publish makes one attempt to send a message and returns the connection that it used. It fails if connecting is slow.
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
