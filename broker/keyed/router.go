package keyed

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/private"
	"geomq/broker/wire"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/sleep"
)

const (
	// patience is after how long a Router's server counts as silent. It is in the
	// same process, so that a connection that is done is closed.
	patience = 10 * time.Minute
	// between lets the server be done with what a lost connection has sent: what the
	// next one sends is to be stored behind that.
	between = time.Second
	// start is how long a Router is waited for, and itself waits for what is on its
	// way when it leaves.
	start = 5 * time.Second
)

// Config says what a Router leads, and where.
type Config struct {
	Log    geo.LogName
	Topic  geo.Topic // one of the log's
	Spread geo.Spread
	// Hears stands in front of the subjects that are led here, Leads in front of a queue's number and
	// Entrance behind that, before the message's own subject.
	Hears, Leads, Entrance string
	Server                 func() *server.Server // the one that runs now
	Account                string
	Wire                   func() wire.Config // how to connect to it
	Logger                 *slog.Logger
}

// Router leads the messages of one log to their queues.
type Router struct {
	Config
	away atomic.Pointer[[]geo.Queue]

	ready     chan struct{} // closed when it hears for the first time
	readyOnce sync.Once
	stop      context.CancelFunc
	done      chan struct{}

	out     *wire.Conn
	streams private.Listeners // at the server to which out leads

	// Only lead uses what follows.
	subject []byte
	next    int
}

// Open has a Router serve until Close.
func Open(cfg Config) *Router {
	ctx, stop := context.WithCancel(context.Background())
	r := &Router{Config: cfg, ready: make(chan struct{}), stop: stop, done: make(chan struct{})}
	r.away.Store(new([]geo.Queue))
	go func() {
		defer close(r.done)
		r.run(ctx)
	}()
	return r
}

// SetAway says by which queues a message without a key passes.
func (r *Router) SetAway(queues []geo.Queue) { r.away.Store(&queues) }

// Await returns when the Router hears, or some seconds are over: until it does, clients are told
// "no responders".
func (r *Router) Await() {
	select {
	case <-r.ready:
	case <-r.done:
	case <-time.After(start):
	}
}

// Close returns when what has come was led to its queue.
func (r *Router) Close() {
	r.stop()
	<-r.done
}

// run serves until ctx ends, and returns when what has come was led to its queue.
func (r *Router) run(ctx context.Context) {
	for ctx.Err() == nil {
		if err := r.serve(ctx); err != nil && ctx.Err() == nil {
			r.Logger.Info("messages are not led to their queues for a moment", "log", string(r.Log), "err", err)
		}
		sleep.For(ctx, between)
	}
}

// serve returns when the connection to the queues is lost.
func (r *Router) serve(ctx context.Context) (err error) {
	if r.out, err = r.dial(ctx); err != nil {
		return err
	}
	defer r.out.Close()
	app, err := r.Server().LookupAccount(r.Account)
	if err != nil {
		return err
	}
	if r.streams, err = private.ListenersOf(app); err != nil {
		r.Logger.Debug("clients may not hear at once that a queue is closed", "log", string(r.Log), "err", err)
	}
	for ctx.Err() == nil && r.out.Err() == nil {
		if err := r.hear(ctx); err != nil {
			sleep.For(ctx, between/10)
		}
	}
	return r.out.Err()
}

// hear leads messages until a connection is lost, or nobody is to be led any more.
func (r *Router) hear(ctx context.Context) error {
	in, err := r.dial(ctx)
	if err != nil {
		return err
	}
	defer in.Close() // waits for the message in hand
	if _, err = in.Subscribe(r.Hears+">", r.lead); err == nil {
		err = in.Ping(ctx)
	}
	if err != nil {
		return err
	}
	r.readyOnce.Do(func() { close(r.ready) })
	select {
	case <-in.Done():
		return nil
	case <-r.out.Done():
		return nil
	case <-ctx.Done():
		return r.leave(in)
	}
}

// leave returns when what has come so far is in the queues.
func (r *Router) leave(in *wire.Conn) error {
	ctx, cancel := context.WithTimeout(context.Background(), start)
	defer cancel()
	if err := in.Ping(ctx); err != nil {
		return err
	}
	return r.out.Ping(ctx)
}

func (r *Router) dial(ctx context.Context) (*wire.Conn, error) {
	cfg := r.Wire()
	cfg.Name, cfg.PingInterval, cfg.WriteTimeout = "geomq router "+string(r.Log), patience, patience
	return wire.Dial(ctx, cfg)
}

// noResponders is what the server says where nobody listens.
var noResponders = []byte("NATS/1.0 503\r\n\r\n")

// lead publishes a message to its queue. One without a key goes to any queue that takes
// something.
func (r *Router) lead(m *wire.Msg) {
	queue, keyed := r.queueOf(m.Header)
	for range r.Spread.Queues {
		if r.takes(queue, keyed, m.Subject[len(r.Hears):]) &&
			r.out.PublishParts(wire.Pub{Subject: r.subject, Reply: m.Reply, Header: m.Header, Body: m.Body}) == nil {
			return
		}
		if keyed {
			break
		}
		queue = (queue + 1) % geo.Queue(r.Spread.Queues)
	}
	if len(m.Reply) > 0 {
		_ = r.out.PublishParts(wire.Pub{Subject: m.Reply, Header: noResponders}) // else the client hears nothing, and tries again
	}
}

// queueOf is a message's queue, or where to begin with one that has no key: such a
// message goes to the same queue each time it is sent, which knows its id.
func (r *Router) queueOf(header []byte) (queue geo.Queue, keyed bool) {
	if key := entry.Value(header, r.Spread.Header); len(key) > 0 {
		return r.Spread.OfKey(key), true
	}
	if id := entry.Value(header, entry.MessageID); len(id) > 0 {
		return r.Spread.OfKey(id), false
	}
	r.next++
	return geo.Queue(r.next % r.Spread.Queues), false
}

// takes tells whether a queue's stream takes messages of a subject, and makes the one by
// which they go there.
func (r *Router) takes(queue geo.Queue, keyed bool, subject []byte) bool {
	if away := *r.away.Load(); !keyed && len(away) < r.Spread.Queues && slices.Contains(away, queue) {
		return false
	}
	r.subject = strconv.AppendInt(append(r.subject[:0], r.Leads...), int64(queue), 10)
	r.subject = append(append(append(r.subject, '.'), r.Entrance...), subject...)
	return r.streams.At(r.subject, r.Leads)
}
