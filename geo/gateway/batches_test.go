package gateway

import (
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
	"geomq/geo/batch"
	"geomq/geo/serving"
)

// batchRequest returns a publish with a header and a message for each subject, without its line ending.
func batchRequest(subjects ...string) string {
	const header = "NATS/1.0\r\nGeomq-Timeout: 4s\r\n\r\n"
	var messages []batch.Message
	for _, subject := range subjects {
		messages = append(messages, batch.Message{Subject: []byte(subject), Body: []byte("the body of audit.a")})
	}
	return message(fmt.Sprint("HPUB ", batch.Subject, " inbox ", len(header)), header+string(batch.AppendMessages(nil, messages)))
}

func TestBatchUsesTheLogsOfItsMessages(t *testing.T) {
	var index atomic.Pointer[logIndex]
	index.Store(newLogIndex(map[geo.Region]*serving.Report{"us-east": {Logs: map[geo.LogName]serving.Log{
		"ORDERS": {Topics: []geo.Topic{"orders.>"}}, "PAYMENTS": {Topics: []geo.Topic{"payments.>"}}, "AUDIT": {Topics: []geo.Topic{"audit.>"}},
	}}}, "us-east"))
	for _, chunk := range []int{1, 5, 1000} {
		tracker := newTracker([]byte(movableConnect))
		tracker.usage.index = &index
		observe(tracker, chunk, batchRequest("orders.a", "later.payments.a"), message("PUB other", "\x07audit.a"))
		if logs := tracker.usage.current(); logs != "ORDERS PAYMENTS" || tracker.idle() {
			t.Errorf("in chunks of %d, the client uses %q, and is idle: %t", chunk, logs, tracker.idle())
		}
		observe(tracker, chunk, "<"+message("MSG inbox 1", "results"))
		if !tracker.idle() {
			t.Error("the batch has been answered, but the client is not idle")
		}
	}
}

// discardConn accepts all writes.
type discardConn struct{ net.Conn }

func (discardConn) Write(p []byte) (int, error) { return len(p), nil }

func TestBatchesAreThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const hold = 100 * time.Millisecond
		g := &Gateway{}
		backend := Backend{Name: "us-east/1", Region: "us-east"}
		g.throttles.update(backend, []Throttle{{"orders.>", hold}}, time.Now())
		s := newSession(t.Context(), g, nil)
		s.upstream = &backendConn{backend: backend, counters: new(counters)}
		s.upstream.stream = discardConn{}
		tracker := newTracker([]byte(movableConnect))
		tracker.batch.throttled = &g.throttles.active
		s.tracker.Store(tracker)
		w := &upstreamWriter{session: s}

		throttled := batchRequest("audit.a", "orders.a", "orders.b") + "\r\n"
		cut := len(throttled) - 8
		for _, c := range []struct {
			text string
			want time.Duration
		}{
			{throttled, hold},
			{batchRequest("audit.a") + "\r\n", 0},
			{"PUB orders.a 0\r\n\r\n" + throttled, hold},
			{throttled[:cut], hold},
			{throttled[cut:], hold},
			{"PING\r\n", 0},
		} {
			began := time.Now()
			if _, err := w.Write([]byte(c.text)); err != nil || time.Since(began) != c.want {
				t.Errorf("%q took %s, not %s: %v", c.text, time.Since(began), c.want, err)
			}
		}
	})
}
