package leaderinfo

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/internal/sys"
)

const (
	// batchDelay is the longest time that a batch waits for a response to the previous one.
	batchDelay = 5 * time.Millisecond
	// maxBatch limits the streams in one request.
	maxBatch = 256
	// minRetry and maxRetry bound the time after which an unanswered query is repeated.
	minRetry = 100 * time.Millisecond
	maxRetry = 400 * time.Millisecond
)

// View is a broker's access to the leaders of all streams. It is safe for concurrent use.
type View struct {
	conn     *nats.Conn
	inbox    string
	answered sys.Signal

	mu      sync.Mutex // guards the fields below
	sent    uint64     // sequence number of the last request
	sending bool       // a goroutine is sending the queued streams
	queued  map[string]struct{}
	waiters map[string][]*waiter
	configs map[string]*hashedConfig
}

// waiter is a call that waits for one or more streams.
type waiter struct {
	followers bool
	after     uint64                  // only the responses to later requests count
	results   chan *server.StreamInfo // has room for all of its streams
}

// NewView returns a View that works until conn is closed.
func NewView(conn *nats.Conn) (*View, error) {
	v := &View{
		conn: conn, inbox: conn.NewInbox(), answered: sys.NewSignal(),
		queued: map[string]struct{}{}, waiters: map[string][]*waiter{}, configs: map[string]*hashedConfig{},
	}
	_, err := conn.Subscribe(v.inbox, v.receive)
	return v, err
}

// Query selects streams.
type Query struct {
	Streams []string
	// Followers requests each follower's Raft ID, lag and time since its last response.
	Followers bool
	// Timeout ends the query if no further leader answers for that long.
	Timeout time.Duration
}

// Query calls found with the info of each stream as its leader answers. It returns when all have, at the timeout, or when
// ctx is cancelled. The maps and slices of an info's configuration must not be modified.
func (v *View) Query(ctx context.Context, q Query, found func(*server.StreamInfo)) {
	w := v.register(q)
	defer v.unregister(w, q.Streams)
	backoff := sys.Backoff{Min: minRetry, Max: maxRetry}
	retry := time.NewTimer(min(backoff.Next(), q.Timeout))
	defer retry.Stop()
	deadline := time.Now().Add(q.Timeout)
	for missing := len(q.Streams); missing > 0; {
		select {
		case info := <-w.results:
			found(info)
			missing--
			deadline = time.Now().Add(q.Timeout)
		case <-retry.C:
			left := time.Until(deadline)
			if left <= 0 && len(w.results) == 0 {
				return
			}
			v.repeat(q.Streams)
			retry.Reset(min(sys.UntilTick(backoff.Next()), left)) // aligned, so that retries share a batch
		case <-ctx.Done():
			return
		}
	}
}

// Answered reports whether a leader of a stream has ever answered.
func (v *View) Answered(stream string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.configs[stream] != nil
}

func (v *View) register(q Query) *waiter {
	v.mu.Lock()
	defer v.mu.Unlock()
	w := &waiter{followers: q.Followers, after: v.sent, results: make(chan *server.StreamInfo, len(q.Streams))}
	for _, stream := range q.Streams {
		v.waiters[stream] = append(v.waiters[stream], w)
		v.enqueue(stream)
	}
	return w
}

func (v *View) unregister(w *waiter, streams []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, stream := range streams {
		v.removeWaiters(stream, func(other *waiter) bool { return other == w })
	}
}

// removeWaiters removes the waiters of a stream for which done returns true. The caller must hold v.mu.
func (v *View) removeWaiters(stream string, done func(*waiter) bool) {
	if left := slices.DeleteFunc(v.waiters[stream], done); len(left) > 0 {
		v.waiters[stream] = left
	} else {
		delete(v.waiters, stream)
	}
}

// repeat queues those streams again that are still awaited.
func (v *View) repeat(streams []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, stream := range streams {
		if len(v.waiters[stream]) > 0 {
			v.enqueue(stream)
		}
	}
}

// enqueue adds a stream to the next batch. The caller must hold v.mu.
func (v *View) enqueue(stream string) {
	v.queued[stream] = struct{}{}
	if !v.sending {
		v.sending = true
		go v.send()
	}
}

// send sends batches until no stream is queued. A single query leaves at once, and those that arrive while it is in
// flight form the next batch.
func (v *View) send() {
	for {
		req, ok := v.nextBatch()
		if !ok {
			return
		}
		body, _ := json.Marshal(req)                      // cannot fail: only strings and numbers
		_ = v.conn.PublishRequest(subject, v.inbox, body) // Query repeats it
		select {
		case <-v.answered:
		case <-time.After(batchDelay):
		}
	}
}

// nextBatch dequeues a batch. If there is none, the caller must stop sending.
func (v *View) nextBatch() (req request, ok bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.queued) == 0 {
		v.sending = false
		return req, false
	}
	v.sent++
	req = request{Seq: v.sent, Streams: map[string]uint64{}}
	for stream := range v.queued {
		if len(req.Streams) == maxBatch {
			break
		}
		delete(v.queued, stream)
		for _, w := range v.waiters[stream] {
			req.Followers = req.Followers || w.followers
		}
		req.Streams[stream] = 0
		if cfg := v.configs[stream]; cfg != nil {
			req.Streams[stream] = cfg.hash
		}
	}
	return req, true
}

func (v *View) receive(m *nats.Msg) {
	var resp response
	if json.Unmarshal(m.Data, &resp) != nil {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for i := range resp.Streams {
		state := &resp.Streams[i]
		cfg := v.configOf(state)
		if cfg == nil {
			continue // another response has replaced it, and the query is repeated
		}
		v.removeWaiters(state.Name, func(w *waiter) bool {
			if resp.Seq <= w.after || (w.followers && !resp.Followers) {
				return false
			}
			info := state.info(resp.Broker, cfg)
			if !w.followers {
				info.Cluster.Replicas = nil
			}
			w.results <- info
			return true
		})
	}
	if resp.Seq == v.sent && v.sending {
		v.answered.Notify()
	}
}

// configOf returns the configuration that state refers to, or nil. The caller must hold v.mu.
func (v *View) configOf(state *streamState) *server.StreamConfig {
	if cached := v.configs[state.Name]; cached != nil && cached.hash == state.Hash {
		return &cached.StreamConfig
	}
	cfg := &hashedConfig{hash: state.Hash}
	if json.Unmarshal(state.Config, &cfg.StreamConfig) != nil {
		return nil
	}
	if len(v.configs) >= maxConfigs {
		clear(v.configs)
	}
	v.configs[state.Name] = cfg
	return &cfg.StreamConfig
}
