package gate

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
)

// HeldPullSubject is the prefix to which pull requests are mapped. It is outside "geomq." because permissions are checked after
// mapping.
const HeldPullSubject = "GEOMQ.NEXT."

// maxWaiting limits the held requests. Further ones wait in their paused consumers.
const maxWaiting = 10_000

// HeldPullsConfig configures a HeldPulls.
type HeldPullsConfig struct {
	// Cluster is the JetStream domain that requests may use.
	Cluster string
	// Groups are the consumer names whose members are held back from the start.
	Groups []string
	// IsGroup reports whether the consumer of such a name on a stream belongs to the group; nil: always.
	IsGroup func(stream, name string) bool
	Server  func() *server.Server // returns the running server
	// Dial opens a connection as the agent.
	Dial func(ctx context.Context, name string) (*wire.Conn, error)
}

// HeldPulls holds back the pull requests of group members.
type HeldPulls struct {
	cfg       HeldPullsConfig
	conn      *nats.Conn // the agent's connection, for forwarding; set by Serve
	isVirtual func(stream string) bool

	mu       sync.Mutex        // guards the fields below
	groups   map[string]bool   // consumer names that need admission
	used     bool              // groups has ever had a name
	admitted map[Consumer]bool // only for names in groups
	waiting  map[Consumer]map[*request]bool
	count    int
	status   *wire.Conn
}

// NewHeldPulls returns a HeldPulls. Call Redirect and Serve to receive requests.
func NewHeldPulls(cfg HeldPullsConfig) *HeldPulls {
	w := &HeldPulls{cfg: cfg, groups: map[string]bool{}, admitted: map[Consumer]bool{}, waiting: map[Consumer]map[*request]bool{}}
	w.Add(cfg.Groups)
	return w
}

// Add adds groups whose members must wait for admission. It reports whether they are the first, in which case the
// caller must call Redirect.
func (h *HeldPulls) Add(groups []string) (first bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	first = !h.used
	for _, name := range groups {
		h.groups[name] = true
		h.used = true
	}
	return first
}

// Remove undoes Add. Requests that are already held stay until they expire or their consumer is admitted.
func (h *HeldPulls) Remove(groups []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, name := range groups {
		delete(h.groups, name)
	}
	maps.DeleteFunc(h.admitted, func(c Consumer, _ bool) bool { return !h.groups[c.Name] })
}

// Consumer identifies a consumer of a stream.
type Consumer struct{ Stream, Name string }

// request is a held pull request.
type request struct {
	Consumer
	msg   *nats.Msg
	pull  server.JSApiConsumerGetNextRequest
	until time.Time // zero if it never expires
	timer *time.Timer
}

// Redirect maps an account's pull requests to Subject. The server's own mappings for those requests must come after
// these.
func (h *HeldPulls) Redirect(app *server.Account) error {
	for _, prefix := range []string{jsapi.Prefix, "$JS." + h.cfg.Cluster + ".API."} {
		if err := app.AddMapping(prefix+jsapi.NextEndpoint+"*.*", HeldPullSubject+"{{wildcard(1)}}.{{wildcard(2)}}"); err != nil {
			return err
		}
	}
	return nil
}

// Used reports whether any group has ever needed admission.
func (h *HeldPulls) Used() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.used
}

// Serve takes requests until the agent's connection is closed. It ignores those for virtual streams, which have their own subscriber.
func (h *HeldPulls) Serve(conn *nats.Conn, isVirtual func(stream string) bool) error {
	h.conn, h.isVirtual = conn, isVirtual
	_, err := conn.Subscribe(HeldPullSubject+"*.*", h.handle)
	return err
}

// handle holds or forwards a request.
func (h *HeldPulls) handle(m *nats.Msg) {
	stream, consumer, _ := strings.Cut(strings.TrimPrefix(m.Subject, HeldPullSubject), ".")
	if h.isVirtual(stream) {
		return
	}
	v := &request{Consumer: Consumer{stream, consumer}, msg: m}
	ofGroup := h.cfg.IsGroup == nil || h.cfg.IsGroup(stream, consumer)
	if !ofGroup || !h.hold(v) {
		h.forward(v)
	}
}

// hold holds a request, or returns false if it should be forwarded.
func (h *HeldPulls) hold(v *request) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if m := v.msg; !h.groups[v.Name] || h.admitted[v.Consumer] || h.count >= maxWaiting || m.Reply == "" {
		return false
	}
	if json.Unmarshal(v.msg.Data, &v.pull) != nil { // empty or a plain batch size; never expires
		v.pull = server.JSApiConsumerGetNextRequest{}
	}
	if v.pull.NoWait && v.pull.Expires == 0 {
		h.sendStatus(v, "404 No Messages")
		return true
	}
	if v.pull.Expires > 0 {
		v.until = time.Now().Add(v.pull.Expires)
	}
	if h.waiting[v.Consumer] == nil {
		h.waiting[v.Consumer] = map[*request]bool{}
	}
	h.waiting[v.Consumer][v] = true
	h.count++
	v.timer = time.AfterFunc(v.next(), func() { h.onTimer(v) })
	return true
}

// next returns the delay until the next heartbeat, expiry or interest check.
func (r *request) next() time.Duration {
	wait := time.Minute
	if r.pull.Heartbeat > 0 {
		wait = min(wait, r.pull.Heartbeat)
	}
	if !r.until.IsZero() {
		wait = min(wait, time.Until(r.until))
	}
	return max(wait, time.Millisecond)
}

// onTimer expires a request or sends its heartbeat.
func (h *HeldPulls) onTimer(v *request) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case !h.waiting[v.Consumer][v]:
	case !v.until.IsZero() && !time.Now().Before(v.until):
		h.sendStatus(v, fmt.Sprintf("408 Request Timeout\r\nNats-Pending-Messages: %d\r\nNats-Pending-Bytes: %d", max(v.pull.Batch, 1), v.pull.MaxBytes))
		h.remove(v)
	case !h.hasInterest(v):
		h.remove(v)
	default:
		if v.pull.Heartbeat > 0 {
			h.sendStatus(v, "100 Idle Heartbeat\r\nNats-Last-Consumer: 0\r\nNats-Last-Stream: 0")
		}
		v.timer.Reset(v.next())
	}
}

// remove drops a held request. The caller must hold h.mu.
func (h *HeldPulls) remove(v *request) {
	v.timer.Stop()
	delete(h.waiting[v.Consumer], v)
	if len(h.waiting[v.Consumer]) == 0 {
		delete(h.waiting, v.Consumer)
	}
	h.count--
}

// hasInterest reports whether the request's reply subject has a subscriber.
func (h *HeldPulls) hasInterest(v *request) bool {
	app, err := h.cfg.Server().LookupAccount(datadir.AppAccount)
	return err != nil || app.SubscriptionInterest(v.msg.Reply)
}

// sendStatus sends a status message as the server would, which requires a wire connection. Errors are ignored, because
// members repeat lost requests.
func (h *HeldPulls) sendStatus(v *request, status string) {
	if statusConn := h.statusConn(); statusConn != nil {
		_ = statusConn.Publish(v.msg.Reply, "", []byte("NATS/1.0 "+status+"\r\n\r\n"), nil)
	}
}

// statusConn returns the connection for status messages, or nil if dialling fails. The caller must hold h.mu.
func (h *HeldPulls) statusConn() *wire.Conn {
	if h.status != nil && h.status.Err() == nil {
		return h.status
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn, err := h.cfg.Dial(ctx, "geomq members")
	if err != nil {
		return nil
	}
	h.status = conn
	return conn
}

// Close drops the held requests and closes the status connection.
func (h *HeldPulls) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, waiting := range h.waiting {
		for v := range waiting {
			h.remove(v)
		}
	}
	if h.status != nil {
		_ = h.status.Close()
	}
}

// forward sends a request to its consumer.
func (h *HeldPulls) forward(v *request) {
	m := &nats.Msg{Subject: jsapi.RawPrefix + jsapi.NextEndpoint + v.Stream + "." + v.Name, Reply: v.msg.Reply, Header: v.msg.Header, Data: v.msg.Data}
	if !v.until.IsZero() {
		v.pull.Expires = max(time.Until(v.until), time.Millisecond)
		if v.pull.Heartbeat*2 > v.pull.Expires {
			v.pull.Heartbeat = 0 // the server rejects a longer heartbeat
		}
		m.Data, _ = json.Marshal(v.pull) // cannot fail: only numbers
	}
	_ = h.conn.PublishMsg(m) // on failure the client repeats the request
}

// Admit admits a consumer's members and forwards their held requests.
func (h *HeldPulls) Admit(p Consumer) {
	h.mu.Lock()
	if h.groups[p.Name] {
		h.admitted[p] = true
	}
	var all []*request
	for v := range h.waiting[p] {
		h.remove(v)
		all = append(all, v)
	}
	h.mu.Unlock()
	for _, v := range all {
		h.forward(v)
	}
}

// Shut holds back a consumer's members from now on.
func (h *HeldPulls) Shut(p Consumer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.admitted, p)
}

// Holds reports whether a consumer's members are being held back.
func (h *HeldPulls) Holds(p Consumer) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.groups[p.Name] && !h.admitted[p]
}

// Present counts the held requests that still have a subscriber.
func (h *HeldPulls) Present(p Consumer) (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for v := range h.waiting[p] {
		if h.hasInterest(v) {
			n++
		}
	}
	return n
}
