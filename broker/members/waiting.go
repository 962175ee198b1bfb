package members

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/datafolder"
	"geomq/broker/jsapi"
	"geomq/broker/wire"
)

// Subject is where requests go; like publicAPI, outside of "geomq.".
const Subject = "GEOMQ.NEXT."

// mostWaiting bounds how many requests are kept; others wait in their paused consumers.
const mostWaiting = 10_000

// Config says where members are, and which.
type Config struct {
	// Cluster is the domain that requests may name.
	Cluster string
	// Groups are names of consumers that take turns from the start on.
	Groups []string
	// IsGroup reports whether the consumer of such a name on a stream belongs to the group; nil: always.
	IsGroup func(stream, name string) bool
	Server  func() *server.Server // the one that runs now
	// Dial opens a connection as the agent.
	Dial func(ctx context.Context, name string) (*wire.Conn, error)
}

// Waiting keeps members of groups waiting.
type Waiting struct {
	cfg       Config
	conn      *nats.Conn // the agent's, which hands requests on; set by Serve
	isVirtual func(stream string) bool

	mu       sync.Mutex      // guards what follows
	groups   map[string]bool // names of consumers that take turns
	admitted map[Consumer]bool
	waiting  map[Consumer]map[*request]bool
	count    int
	speaks   *wire.Conn
}

// New makes a Waiting, to which Lead and Serve bring requests.
func New(cfg Config) *Waiting {
	w := &Waiting{cfg: cfg, groups: map[string]bool{}, admitted: map[Consumer]bool{}, waiting: map[Consumer]map[*request]bool{}}
	w.Add(cfg.Groups)
	return w
}

// Add has members of more groups wait until they are admitted. It tells whether they are the
// first, who need Lead.
func (w *Waiting) Add(groups []string) (first bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	first = len(w.groups) == 0
	for _, name := range groups {
		w.groups[name] = true
	}
	return first
}

// Consumer is one of a stream.
type Consumer struct{ Stream, Name string }

// request is one that waits.
type request struct {
	Consumer
	msg   *nats.Msg
	asks  server.JSApiConsumerGetNextRequest
	until time.Time // zero: for ever
	timer *time.Timer
}

// Lead leads requests for entries of an account here. Mappings of the server's own for the same
// requests have to come behind these.
func (w *Waiting) Lead(app *server.Account) error {
	for _, prefix := range []string{jsapi.Prefix, "$JS." + w.cfg.Cluster + ".API."} {
		if err := app.AddMapping(prefix+jsapi.NextEndpoint+"*.*", Subject+"{{wildcard(1)}}.{{wildcard(2)}}"); err != nil {
			return err
		}
	}
	return nil
}

// Used tells whether any group takes turns.
func (w *Waiting) Used() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.groups) > 0
}

// Serve takes requests until the agent's connection is closed. It ignores those for virtual streams, which have their own subscriber.
func (w *Waiting) Serve(conn *nats.Conn, isVirtual func(stream string) bool) error {
	w.conn, w.isVirtual = conn, isVirtual
	_, err := conn.Subscribe(Subject+"*.*", w.take)
	return err
}

// take keeps a request or hands it on.
func (w *Waiting) take(m *nats.Msg) {
	stream, consumer, _ := strings.Cut(strings.TrimPrefix(m.Subject, Subject), ".")
	if w.isVirtual(stream) {
		return
	}
	v := &request{Consumer: Consumer{stream, consumer}, msg: m}
	if w.cfg.IsGroup != nil && !w.cfg.IsGroup(stream, consumer) || !w.keep(v) {
		w.handOn(v)
	}
}

// keep is false for whoever may go to the consumer.
func (w *Waiting) keep(v *request) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if m := v.msg; !w.groups[v.Name] || w.admitted[v.Consumer] || w.count >= mostWaiting || m.Reply == "" {
		return false
	}
	if json.Unmarshal(v.msg.Data, &v.asks) != nil { // none, or a mere number, which waits for ever
		v.asks = server.JSApiConsumerGetNextRequest{}
	}
	if v.asks.NoWait && v.asks.Expires == 0 {
		w.say(v, "404 No Messages")
		return true
	}
	if v.asks.Expires > 0 {
		v.until = time.Now().Add(v.asks.Expires)
	}
	if w.waiting[v.Consumer] == nil {
		w.waiting[v.Consumer] = map[*request]bool{}
	}
	w.waiting[v.Consumer][v] = true
	w.count++
	v.timer = time.AfterFunc(v.next(), func() { w.look(v) })
	return true
}

// next is when there is something to say to v, or to find out whether it is still there.
func (v *request) next() time.Duration {
	wait := time.Minute
	if v.asks.Heartbeat > 0 {
		wait = min(wait, v.asks.Heartbeat)
	}
	if !v.until.IsZero() {
		wait = min(wait, time.Until(v.until))
	}
	return max(wait, time.Millisecond)
}

// look says what is due.
func (w *Waiting) look(v *request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case !w.waiting[v.Consumer][v]:
	case !v.until.IsZero() && !time.Now().Before(v.until):
		w.say(v, fmt.Sprintf("408 Request Timeout\r\nNats-Pending-Messages: %d\r\nNats-Pending-Bytes: %d", max(v.asks.Batch, 1), v.asks.MaxBytes))
		w.forget(v)
	case !w.there(v):
		w.forget(v)
	default:
		if v.asks.Heartbeat > 0 {
			w.say(v, "100 Idle Heartbeat\r\nNats-Last-Consumer: 0\r\nNats-Last-Stream: 0")
		}
		v.timer.Reset(v.next())
	}
}

// forget needs the lock.
func (w *Waiting) forget(v *request) {
	v.timer.Stop()
	delete(w.waiting[v.Consumer], v)
	w.count--
}

// there tells whether anybody listens for the answer.
func (w *Waiting) there(v *request) bool {
	app, err := w.cfg.Server().LookupAccount(datafolder.AppAccount)
	return err != nil || app.SubscriptionInterest(v.msg.Reply)
}

// say answers as the server would, in words that only a connection of our own can send.
// Whoever has gone doesn't hear it, and asks again after any loss.
func (w *Waiting) say(v *request, status string) {
	if voice := w.voice(); voice != nil {
		_ = voice.Publish(v.msg.Reply, "", []byte("NATS/1.0 "+status+"\r\n\r\n"), nil)
	}
}

// voice is the connection for answers, nil while there is none. Needs the lock.
func (w *Waiting) voice() *wire.Conn {
	if w.speaks != nil && w.speaks.Err() == nil {
		return w.speaks
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn, err := w.cfg.Dial(ctx, "geomq members")
	if err != nil {
		return nil
	}
	w.speaks = conn
	return conn
}

// Close ends the connection for answers.
func (w *Waiting) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, waiting := range w.waiting {
		for v := range waiting {
			w.forget(v)
		}
	}
	if w.speaks != nil {
		_ = w.speaks.Close()
	}
}

// handOn brings a request to its consumer.
func (w *Waiting) handOn(v *request) {
	m := &nats.Msg{Subject: jsapi.RawPrefix + jsapi.NextEndpoint + v.Stream + "." + v.Name, Reply: v.msg.Reply, Header: v.msg.Header, Data: v.msg.Data}
	if !v.until.IsZero() {
		v.asks.Expires = max(time.Until(v.until), time.Millisecond)
		if v.asks.Heartbeat*2 > v.asks.Expires {
			v.asks.Heartbeat = 0 // the server wants it so
		}
		m.Data, _ = json.Marshal(v.asks) // numbers: can't fail
	}
	_ = w.conn.PublishMsg(m) // else the client asks again, as after any loss
}

// Admit lets the members of a consumer in, and hands on what waits.
func (w *Waiting) Admit(p Consumer) {
	w.mu.Lock()
	w.admitted[p] = true
	var all []*request
	for v := range w.waiting[p] {
		w.forget(v)
		all = append(all, v)
	}
	w.mu.Unlock()
	for _, v := range all {
		w.handOn(v)
	}
}

// Shut has members wait from now on.
func (w *Waiting) Shut(p Consumer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.admitted, p)
}

// Keeps tells whether members of a consumer wait here, and none is let in.
func (w *Waiting) Keeps(p Consumer) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.groups[p.Name] && !w.admitted[p]
}

// Present counts who waits and is still there.
func (w *Waiting) Present(p Consumer) (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for v := range w.waiting[p] {
		if w.there(v) {
			n++
		}
	}
	return n
}
