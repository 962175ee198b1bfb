package confirmations

import (
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/store/publish"
	"geomq/geo"
	"geomq/geo/jserr"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
)

// queue drives a tracker of one CommitLog of this region. Each CommitLog has one for the other regions, and one for its slave.
type queue struct {
	id      geo.CommitLog
	enabled atomic.Bool

	// These are set in the queue for the other regions.
	slave     *queue
	recovered sys.Signal // of the Service
	// next is set in the queue for the slave, and receives the acknowledgements that it releases.
	next *queue

	// sending keeps released acknowledgements in order. Sending one may block, and the broker locks mu under
	// its shard's Writer lock. So sending is locked before mu, and mu is not held while acknowledgements are sent.
	sending sync.Mutex

	mu      sync.Mutex // guards the fields below
	tracker tracker
	timer   *time.Timer // nil unless a timeout is scheduled
	// changed is closed when the tracker has changed. It is nil while nobody waits.
	changed           chan struct{}
	timedOut, refused uint64
	// state is the leader's assessment. It is nil on other nodes.
	state *api.Confirmation
}

func newQueue(id geo.CommitLog, recovered sys.Signal) *queue {
	q := &queue{id: id, recovered: recovered}
	q.slave = &queue{id: id, next: q}
	return q
}

// awaited names the replicas for which the queue waits.
func (q *queue) awaited() string {
	if q.next != nil {
		return "its slave"
	}
	return "other regions"
}

// Enabled implements publish.Confirmer.
func (q *queue) Enabled() bool { return q.enabled.Load() }

// Refusal implements publish.Confirmer.
func (q *queue) Refusal(messages int) []byte {
	if !q.Enabled() {
		return nil
	}
	now := time.Now()
	q.mu.Lock()
	defer q.mu.Unlock()
	cause := q.tracker.admit(now)
	if cause == noObstacle {
		return nil
	}
	q.refused += uint64(messages)
	if cause == overloaded {
		return q.errorReply(429, jserr.TooManyRequests, "%s refuses this attempt, because %d messages are waiting for %s: retry shortly", q.id, len(q.tracker.held), q.awaited())
	}
	return q.errorReply(503, jserr.CannotConfirm, "%s refuses this attempt, because %s: publish in another region, or retry later", q.id, q.tracker.explain(cause, now))
}

// Hold implements publish.Confirmer.
func (q *queue) Hold(ack publish.HeldAck) bool {
	if !q.Enabled() {
		return false
	}
	now := time.Now()
	q.mu.Lock()
	defer q.mu.Unlock()
	held := q.tracker.hold(ack, now)
	q.scheduleTimeout(now)
	return held
}

// scheduleTimeout requires mu to be held.
func (q *queue) scheduleTimeout(now time.Time) {
	if q.timer != nil {
		return
	}
	if wait, ok := q.tracker.nextTimeout(now); ok {
		q.timer = time.AfterFunc(wait, func() {
			q.update(func(*tracker, time.Time) { q.timer = nil })
		})
	}
}

// update changes the tracker, and answers the producers whose wait has ended.
func (q *queue) update(change func(t *tracker, now time.Time)) {
	q.sending.Lock()
	defer q.sending.Unlock()
	now := time.Now()

	q.mu.Lock()
	change(&q.tracker, now)
	q.enabled.Store(q.tracker.Enabled())
	released, expired := q.tracker.advance(now)
	for _, ack := range expired {
		q.timedOut += uint64(ack.Messages)
	}
	q.scheduleTimeout(now)
	if q.tracker.needsCatchUp(now) {
		q.recovered.Notify()
	}
	if q.changed != nil {
		close(q.changed)
		q.changed = nil
	}
	q.mu.Unlock()

	for _, ack := range released {
		if q.next == nil || !q.next.Hold(ack.HeldAck) {
			ack.Send()
		}
	}
	for _, ack := range expired {
		ack.Replace(q.errorReply(504, jserr.Unconfirmed,
			"the outcome is unknown: %s has stored the message at offset %d, but %s did not confirm it within %s; retry with the same Nats-Msg-Id",
			q.id, ack.Offset, q.awaited(), now.Sub(ack.at).Round(100*time.Millisecond)))
	}
}

// inspect calls read with the tracker, which it must not change.
func (q *queue) inspect(read func(t *tracker, now time.Time)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	read(&q.tracker, time.Now())
}

// mayAcknowledge reports whether an offset needs no further wait. Otherwise it returns a channel that is closed when a
// replica has reported. recordedAsync reports whether the log's last event says that it is asynchronous.
func (q *queue) mayAcknowledge(offset geo.Offset, recordedAsync bool) (ok bool, changed <-chan struct{}) {
	now := time.Now()
	q.mu.Lock()
	defer q.mu.Unlock()
	t := &q.tracker
	confirmed, _ := t.confirmed(now)
	// Only the leader's tracker becomes asynchronous. The other brokers follow its event, for as long as they also see the
	// outage that has caused it.
	followsLeader := recordedAsync && t.allowsAsync(now) && t.outage(now) == unreachable
	if offset <= confirmed || t.isAsync(now) || followsLeader {
		return true, nil
	}
	return false, q.nextChange()
}

// hasConfirmed reports whether the replicas have recently reported an offset.
func (q *queue) hasConfirmed(offset geo.Offset) (has bool) {
	q.inspect(func(t *tracker, now time.Time) {
		confirmed, reported := t.confirmed(now)
		has = reported && confirmed >= offset
	})
	return has
}

// nextChange returns a channel that is closed when the tracker has changed. mu must be held.
func (q *queue) nextChange() <-chan struct{} {
	if q.changed == nil {
		q.changed = make(chan struct{})
	}
	return q.changed
}

// errorReply returns a failed publish acknowledgement in JetStream's format.
func (q *queue) errorReply(status int, code jetstream.ErrorCode, format string, args ...any) []byte {
	reply, _ := json.Marshal(struct { // strings and numbers only
		Error  jetstream.APIError `json:"error"`
		Stream string             `json:"stream"`
		Seq    uint64             `json:"seq"`
	}{Error: jetstream.APIError{Code: status, ErrorCode: code, Description: fmt.Sprintf(format, args...)}, Stream: q.id.Stream()})
	return reply
}

// observe applies the report of a replica.
func (q *queue) observe(r report) {
	q.update(func(t *tracker, now time.Time) { t.observe(r, now) })
}

// expectReplicas gives the replicas time to report, after a period in which they could not.
func (q *queue) expectReplicas() {
	q.update(func(t *tracker, now time.Time) {
		if _, reported := t.replicated(); reported && t.outage(now) != noObstacle { // the next report would no longer reveal the outage
			t.interruptedAt = now
		}
		t.waitingSince = now
	})
}

// flush blocks until no acknowledgement from before limit is held.
func (q *queue) flush(limit time.Time) {
	for q.holdsOlderThan(limit) {
		time.Sleep(flushPollInterval)
	}
}

func (q *queue) holdsOlderThan(limit time.Time) (holds bool) {
	q.inspect(func(t *tracker, _ time.Time) { holds = len(t.held) > 0 && t.held[0].at.Before(limit) })
	return holds
}
