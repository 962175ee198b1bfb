package gate

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/private"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

const (
	// connTimeout is the ping interval and write timeout. It is long because the server is in the same process, so a
	// dead connection is always closed.
	connTimeout = 10 * time.Minute
	// reconnectDelay lets the server finish the messages of a lost connection, which must be stored before those of the
	// next.
	reconnectDelay = time.Second
	// waitTimeout limits the wait for a keyRouter to start, and for its messages to drain when it stops.
	waitTimeout = 5 * time.Second
)

// keyRouterConfig configures a keyRouter.
type keyRouterConfig struct {
	Log    geo.LogName
	Topic  geo.Topic // any one of the log's topics
	Spread geo.Spread
	// InPrefix precedes the subjects of incoming messages. An outgoing subject consists of OutPrefix, the queue number,
	// QueueInfix and the original subject.
	InPrefix, OutPrefix string
	// ReplyPrefix is where the keyRouter receives the acknowledgements for the clients of teams.
	ReplyPrefix string
	Server      func() *server.Server // returns the running server
	Account     string
	Wire        func() wire.Config // returns the connection settings
	Logger      *slog.Logger
}

// keyRouter routes the messages of one log to its queues.
type keyRouter struct {
	keyRouterConfig
	away atomic.Pointer[[]geo.Queue]

	ready     chan struct{} // closed after the first subscription
	readyOnce sync.Once
	stop      context.CancelFunc
	done      chan struct{}

	out     *wire.Conn
	streams private.Listeners // listeners on the server that out is connected to

	// Only route uses the fields below.
	subject []byte
	next    int
}

// openKeyRouter starts a keyRouter, which runs until Close.
func openKeyRouter(ctx context.Context, cfg keyRouterConfig) *keyRouter {
	ctx, stop := context.WithCancel(ctx)
	r := &keyRouter{keyRouterConfig: cfg, ready: make(chan struct{}), stop: stop, done: make(chan struct{})}
	r.away.Store(new([]geo.Queue))
	go func() {
		defer close(r.done)
		r.run(ctx)
	}()
	return r
}

// SetAway sets the queues that messages without a key avoid.
func (r *keyRouter) SetAway(queues []geo.Queue) { r.away.Store(&queues) }

// Await waits up to a few seconds until the keyRouter has subscribed. Until it has, clients get "no responders".
func (r *keyRouter) Await() {
	select {
	case <-r.ready:
	case <-r.done:
	case <-time.After(waitTimeout):
	}
}

// Close stops the keyRouter after it has forwarded the messages received.
func (r *keyRouter) Close() {
	r.stop()
	<-r.done
}

// run serves until ctx is cancelled, reconnecting after errors.
func (r *keyRouter) run(ctx context.Context) {
	for ctx.Err() == nil {
		r.task().Report(ctx, r.serve(ctx))
		sys.Sleep(ctx, reconnectDelay)
	}
}

func (r *keyRouter) task() sys.Task {
	return sys.Task{Name: "route messages to their queues", Log: string(r.Log)}
}

// serve runs until the outbound connection is lost.
func (r *keyRouter) serve(ctx context.Context) (err error) {
	if r.out, err = r.dial(ctx); err != nil {
		return err
	}
	defer r.out.Close()
	app, err := r.Server().LookupAccount(r.Account)
	if err != nil {
		return err
	}
	if r.streams, err = private.ListenersOf(app); err != nil {
		r.Logger.Debug("clients may time out on a closed queue instead of failing immediately", "log", string(r.Log), "error", err)
	}
	for ctx.Err() == nil && r.out.Err() == nil {
		if err := r.receive(ctx); err != nil {
			r.task().Report(ctx, err)
			sys.Sleep(ctx, reconnectDelay/10)
		}
	}
	return r.out.Err()
}

// receive routes messages until a connection is lost or ctx is cancelled.
func (r *keyRouter) receive(ctx context.Context) error {
	in, err := r.dial(ctx)
	if err != nil {
		return err
	}
	defer in.Close() // waits for the current message
	if _, err := in.Subscribe(r.ReplyPrefix+importReplyPrefix+">", r.relayReply); err != nil {
		return err
	}
	relayed := []byte(relayPrefix(r.InPrefix))
	if _, err := in.Subscribe(string(relayed)+">", func(m *wire.Msg) { r.relay(relayed, m) }); err != nil {
		return err
	}
	if _, err := in.Subscribe(r.InPrefix+">", r.route); err != nil {
		return err
	}
	if err := in.Ping(ctx); err != nil {
		return err
	}
	defer r.task().Connected(ctx)()
	r.readyOnce.Do(func() { close(r.ready) })
	select {
	case <-in.Done():
		return nil
	case <-r.out.Done():
		return nil
	case <-ctx.Done():
		return r.drain(in)
	}
}

// drain waits until the messages received so far have reached the queues.
func (r *keyRouter) drain(in *wire.Conn) error {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if err := in.Ping(ctx); err != nil {
		return err
	}
	return r.out.Ping(ctx)
}

func (r *keyRouter) dial(ctx context.Context) (*wire.Conn, error) {
	cfg := r.Wire()
	cfg.Name = "geomq router " + string(r.Log)
	cfg.PingInterval = connTimeout
	cfg.WriteTimeout = connTimeout
	return wire.Dial(ctx, cfg)
}

// noResponders is the server's status for a subject without subscribers.
var noResponders = []byte("NATS/1.0 503\r\n\r\n")

// importReplyPrefix begins the reply subject of a message from another account, such as a team's. A connection may publish to
// such a subject, but the server refuses it as a reply subject. The keyRouter therefore receives these replies itself.
const importReplyPrefix = "_R_."

func (r *keyRouter) relayReply(m *wire.Msg) {
	_ = r.out.PublishParts(wire.Pub{Subject: m.Subject[len(r.ReplyPrefix):], Header: m.Header, Body: m.Body}) // on failure the client times out and retries
}

// relay passes on a message for which a queue has been chosen already; see Route.Relay.
func (r *keyRouter) relay(prefix []byte, m *wire.Msg) {
	subject, found := bytes.CutPrefix(m.Subject, prefix)
	if !found { // a consumer that delivers to this subscription names another subject
		return
	}
	if !r.streams.At(subject, string(subject)) || r.out.PublishParts(wire.Pub{Subject: subject, Reply: m.Reply, Body: m.Body}) != nil {
		_ = r.out.PublishParts(wire.Pub{Subject: m.Reply, Header: noResponders}) // on failure the sender times out
	}
}

// route publishes a message to its queue. A message without a key goes to any open queue.
func (r *keyRouter) route(m *wire.Msg) {
	queue, keyed := r.queueOf(m.Header)
	reply := m.Reply
	if bytes.HasPrefix(reply, []byte(importReplyPrefix)) {
		reply = append([]byte(r.ReplyPrefix), reply...)
	}
	for range r.Spread.Queues {
		if r.accepts(queue, keyed, m.Subject[len(r.InPrefix):]) &&
			r.out.PublishParts(wire.Pub{Subject: r.subject, Reply: reply, Header: m.Header, Body: m.Body}) == nil {
			return
		}
		if keyed {
			break
		}
		queue = (queue + 1) % geo.Queue(r.Spread.Queues)
	}
	if len(m.Reply) > 0 {
		_ = r.out.PublishParts(wire.Pub{Subject: m.Reply, Header: noResponders}) // on failure the client times out and retries
	}
}

// queueOf returns a message's queue, or the first queue to try if it has no key. Retries with the same message ID go to
// the same queue, which deduplicates them.
func (r *keyRouter) queueOf(header []byte) (queue geo.Queue, keyed bool) {
	if key := entry.Value(header, r.Spread.Header); len(key) > 0 {
		return r.Spread.OfKey(key), true
	}
	if id := entry.Value(header, entry.MessageID); len(id) > 0 {
		return r.Spread.OfKey(id), false
	}
	r.next++
	return geo.Queue(r.next % r.Spread.Queues), false
}

// accepts builds the outgoing subject in r.subject and reports whether the queue captures it.
func (r *keyRouter) accepts(queue geo.Queue, keyed bool, subject []byte) bool {
	if away := *r.away.Load(); !keyed && len(away) < r.Spread.Queues && slices.Contains(away, queue) {
		return false
	}
	r.subject = strconv.AppendInt(append(r.subject[:0], r.OutPrefix...), int64(queue), 10)
	r.subject = append(append(append(r.subject, '.'), QueueInfix...), subject...)
	return r.streams.At(r.subject, r.OutPrefix)
}
