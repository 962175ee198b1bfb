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
const largeMessageSize = 64 << 10

// endpoint is one address of a Producer and its current connection.
type endpoint struct {
	address string
	options []nats.Option
	logger  *slog.Logger
	// failOver is called when the connection is lost, or when connecting is slow or fails.
	failOver func()
	// closing is cancelled when the Producer is closed.
	closing context.Context
	close   context.CancelFunc

	mu      sync.Mutex
	current *connection // nil before the first attempt
}

// connection is a connection, or a connection attempt, shared by all publishers. It never reconnects, so that callers
// waiting for a reply learn immediately that none will come.
type connection struct {
	tried    chan struct{} // closed once err, or nc and js, are set
	err      error
	nc       *nats.Conn
	js       jetstream.JetStream
	broker   Broker
	liveness liveness
	// gone is cancelled when the connection must be replaced.
	gone context.Context
	lost context.CancelFunc
}

func newEndpoint(address string, cfg *ProducerConfig, failOver func()) *endpoint {
	d := &endpoint{address: address, options: cfg.Options, logger: cfg.Logger, failOver: failOver}
	d.closing, d.close = context.WithCancel(context.Background())
	return d
}

// open waits up to timeout for the connection. The attempt continues in the background after that.
func (d *endpoint) open(ctx context.Context, timeout time.Duration) (*connection, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	l := d.connection()
	select {
	case <-l.tried:
	case <-d.closing.Done():
	case <-ctx.Done():
		return nil, connectTimeoutError(ctx, d.address)
	}
	if d.closing.Err() != nil {
		return nil, ErrClosed
	}
	return l, l.err
}

// connection returns the current connection, and dials a new one if necessary.
func (d *endpoint) connection() *connection {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current == nil || d.current.gone.Err() != nil {
		l := &connection{tried: make(chan struct{})}
		l.gone, l.lost = context.WithCancel(context.Background())
		d.current = l
		go d.dial(l)
	}
	return d.current
}

func (d *endpoint) dial(l *connection) {
	defer close(l.tried)
	options := append([]nats.Option{nats.NoReconnect()}, d.options...)
	options = append(l.liveness.options(options), nats.ClosedHandler(func(nc *nats.Conn) {
		if d.closing.Err() == nil {
			d.logger.Warn("connection to the region lost", "error", connectionLostError(nc))
		}
		l.lost()
		d.failOver()
	}))
	late := time.AfterFunc(fallbackDelay, d.failOver)
	defer late.Stop()
	if l.nc, l.err = connectContext(d.closing, d.address, "geomq producer", options...); l.err != nil {
		time.AfterFunc(reconnectDelay, l.lost)
		d.failOver()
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
func (d *endpoint) publish(ctx context.Context, subject string, cfg *PublishConfig) (Ack, *connection, error) {
	l, err := d.open(ctx, fallbackDelay)
	if err != nil {
		return Ack{}, nil, err
	}
	if len(cfg.Body) > largeMessageSize {
		l.liveness.extend(cfg.AckTimeout)
	}
	inner, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.gone, func() { cancel(errLost) })()
	ack, err := publishOne(inner, l.js, subject, cfg, jetstream.WithRetryAttempts(0))
	return ack, l, err
}
