package broker

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// flood publishes asynchronously on several connections. stop waits until the server has read everything that was
// published, and returns the highest acknowledged sequence.
func flood(t *testing.T, b *Broker) (stop func() (highest uint64)) {
	t.Helper()
	quit := make(chan struct{})
	highest := make(chan uint64)
	const publishers = 3
	for range publishers {
		c := connect(t, b)
		js, err := c.JetStream(nats.PublishAsyncMaxPending(4000))
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			var futures []nats.PubAckFuture
			for i := 0; ; i++ {
				select {
				case <-quit:
					// Publishes that are still buffered would otherwise reach the log once it is unfenced.
					if err := c.FlushTimeout(time.Minute); err != nil {
						t.Error("flush a publisher:", err)
					}
					newest := newestAck(futures)
					c.Close()
					highest <- newest
					return
				default:
				}
				if f, err := js.PublishAsync(fmt.Sprintf("orders.%d", i%10), []byte("a body of some length")); err == nil {
					futures = append(futures, f)
				}
			}
		}()
	}
	stop = sync.OnceValue(func() (limit uint64) {
		close(quit)
		for range publishers {
			limit = max(limit, <-highest)
		}
		return limit
	})
	// If the test fails first, the publishers would spin on closed connections and starve the other tests.
	t.Cleanup(func() { stop() })
	return stop
}

// newestAck waits until the acks stop coming.
func newestAck(futures []nats.PubAckFuture) (limit uint64) {
	quiet := time.After(time.Second)
	for _, f := range futures {
		select {
		case ack := <-f.Ok():
			limit = max(limit, ack.Sequence)
		case <-f.Err():
		case <-quiet:
			return limit
		}
	}
	return limit
}

// Under load, nothing may be stored or acknowledged after the end that Fence returns.
func TestFenceReturnsExactEnd(t *testing.T) {
	t.Parallel()
	b := openBroker(t, testConfig(t, "us-east"))
	l := openOrigin(t, b)
	topics := []geo.Topic{"orders.>"}
	late := 0
	for round := 0; round < 3 || (late == 0 && round < 30); round++ {
		before := extentOf(t, l).Last
		stop := flood(t, b)
		await(t, func() bool { return extentOf(t, l).Last > before+3000 })
		reported := extentOf(t, l).Last
		end, err := l.Fence(deadline(t))
		if err != nil {
			t.Fatal(err)
		}
		if end > reported {
			late++
		}
		highest := stop()
		if e := extentOf(t, l); e.Last != end || geo.Offset(highest) > end {
			t.Fatalf("round %d: the fence says %d, the log ends at %d, acknowledged up to %d", round, end, e.Last, highest)
		}
		if err := publishes(connect(t, b), "orders.1"); !errors.Is(err, nats.ErrNoResponders) {
			t.Fatalf("a fenced log accepted a message: %v", err)
		}
		again, err := l.Fence(deadline(t))
		if err != nil || again != end {
			t.Fatalf("fenced again: %d, %v, want %d", again, err, end)
		}
		if err := l.Unfence(deadline(t), topics); err != nil {
			t.Fatal(err)
		}
		if err := publishes(connect(t, b), "orders.1"); err != nil {
			t.Fatal("an unfenced log takes nothing:", err)
		}
	}
	if late == 0 {
		t.Fatal("the log's end never moved between the lookup and the fence: nothing was tested")
	}
}

// A log left fenced by an interrupted recovery must stay fenced when it is opened again.
func TestFenceSurvivesRestartAndOpen(t *testing.T) {
	cfg := testConfig(t, "us-east")
	b := openBroker(t, cfg)
	want := logdef.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}, MaxEntries: 100, MaxBytes: 1 << 20, MaxMsgSize: 5000}
	l, err := b.OpenOrigin(deadline(t), want)
	if err != nil {
		t.Fatal(err)
	}
	if fenced, err := l.Fenced(deadline(t)); fenced || err != nil {
		t.Fatalf("a new log is fenced: %t, %v", fenced, err)
	}
	if _, err := l.Fence(deadline(t)); err != nil {
		t.Fatal(err)
	}
	b.Close()
	cfg.Secret = []byte("another secret")
	b = openBroker(t, cfg)
	want.MaxAge, want.MaxEntries = time.Hour, 200
	if l, err = b.OpenOrigin(deadline(t), want); err != nil {
		t.Fatal(err)
	}
	if fenced, err := l.Fenced(deadline(t)); !fenced || err != nil {
		t.Fatalf("the fence is gone: %t, %v", fenced, err)
	}
	c := connect(t, b)
	if err := publishes(c, "orders.1"); !errors.Is(err, nats.ErrNoResponders) {
		t.Fatalf("got %v", err)
	}
	if end, err := l.Fence(deadline(t)); err != nil || end != 0 {
		t.Fatalf("got %d, %v", end, err)
	}
	info, err := b.api.StreamInfo(deadline(t), orders.Stream())
	if err != nil {
		t.Fatal(err)
	}
	if c := info.Config; c.MaxMsgs != -1 || c.MaxBytes != -1 || c.MaxMsgSize != -1 || c.MaxAge != time.Hour {
		t.Fatalf("fenced, the stream is %+v", c)
	}
	if err := l.Unfence(deadline(t), want.Topics); err != nil {
		t.Fatal(err)
	}
	if info, err = b.api.StreamInfo(deadline(t), orders.Stream()); err != nil {
		t.Fatal(err)
	}
	if c := info.Config; c.MaxMsgs != 200 || c.MaxBytes != 1<<20 || c.MaxMsgSize != 5000 || c.SubjectTransform != nil || len(c.Metadata[logdef.FencedKey]) > 0 {
		t.Fatalf("unfenced, the stream is %+v", c)
	}
	if err := publishes(c, "orders.1"); err != nil {
		t.Fatal(err)
	}
}

// For a replica, Fence only returns the exact end.
func TestFenceOnReplica(t *testing.T) {
	b := openBroker(t, testConfig(t, "eu-west"))
	l := openReplica(t, b, 1)
	appendAll(t, l, logstore.AppenderConfig{}, makeEntries(1, 77))
	fenced, err := l.Fenced(deadline(t))
	end, failed := l.Fence(deadline(t))
	if err != nil || failed != nil || !fenced || end != 77 {
		t.Fatalf("got %t, %d, %v, %v", fenced, end, err, failed)
	}
	for what, err := range map[string]error{
		"unfencing": l.Unfence(deadline(t), []geo.Topic{"orders.>"}),
		"restoring": l.BeginRestore(deadline(t), 100), "ending": l.EndRestore(deadline(t)),
	} {
		if !errors.Is(err, logdef.ErrRole) {
			t.Errorf("%s a replica: %v", what, err)
		}
	}
	appendAll(t, l, logstore.AppenderConfig{Last: 77}, makeEntries(78, 80))
}

// Another stream has captured the topics in the meantime.
func TestUnfenceFailsOnSubjectOverlap(t *testing.T) {
	b := openBroker(t, testConfig(t, "us-east"))
	l := openOrigin(t, b)
	if _, err := l.Fence(deadline(t)); err != nil {
		t.Fatal(err)
	}
	other := geo.CommitLog{Log: "OTHER", Queue: geo.SoleQueue, Origin: "us-east"}
	if _, err := b.OpenOrigin(deadline(t), logdef.LogConfig{ID: other, Topics: []geo.Topic{"orders.created"}}); err != nil {
		t.Fatal(err)
	}
	err := l.Unfence(deadline(t), []geo.Topic{"orders.>"})
	if !errors.Is(err, jsapi.ErrConflict) || !strings.Contains(err.Error(), "orders.>") {
		t.Fatalf("got %v", err)
	}
	if fenced, err := l.Fenced(deadline(t)); !fenced || err != nil {
		t.Fatalf("got %t, %v", fenced, err)
	}
}
