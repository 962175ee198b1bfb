//go:build slow

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// Two successive masters are killed under load. Each queue behaves like a single-queue log: its copies converge, keys
// stay in order, and unreplicated messages are in the old master's ledger.
func TestSlowMasterFailoverWithSeveralQueues(t *testing.T) {
	t.Parallel()
	p := startPairWith(t, true, func(c *configs.Config) { c.Logs[0].Queues, c.Logs[0].Key.Token = keyed.Queues, keyed.Key })
	w := keyWriter{pair: p, histories: map[string]*History{}}
	master, slave := p.master()
	for range 2 {
		p.connectVia(slave)
		w.publishFor(2 * time.Second)
		p.nodes[master].process.Kill()
		t.Logf("%s is killed, the first new acknowledgement took %s", master, w.publishFor(6*time.Second))
		p.launch(master)
		w.publishFor(2 * time.Second)
		testkit.Await(t, time.Minute, func(ctx context.Context) error { return p.checkInSync(ctx, master) })
		master, slave = p.master()
	}
	for subject, stream := range w.last {
		if queue, _ := keyed.Of(subject); stream != (geo.CommitLog{Log: Log, Queue: queue, Origin: "us-east"}).Stream() {
			t.Errorf("%s was stored in %s", subject, stream)
		}
	}
	if len(w.histories) != keyed.Queues {
		t.Errorf("%d of %d queues got something", len(w.histories), keyed.Queues)
	}
	w.checkConverged()
}

// checkInSync returns an error unless the slave's copy of every queue is in sync.
func (p *pair) checkInSync(ctx context.Context, slave string) error {
	status, err := p.admin(slave).Status(ctx, api.ScopeLocal)
	if err != nil {
		return err
	}
	copies := 0
	for _, l := range status.Logs {
		if l.Log == Log && l.Origin == "us-east" && len(l.Copies) > 0 {
			if c := l.Copies[0]; c.Node != slave || c.Master || !c.InSync {
				return fmt.Errorf("%s should be an in-sync slave of %s, but shows %+v", slave, l.Stream, c)
			}
			copies++
		}
	}
	if copies != keyed.Queues {
		return fmt.Errorf("%s shows %d copies", slave, copies)
	}
	return nil
}

// keyWriter publishes ascending numbers under many keys through a pair's gateway, without retries.
type keyWriter struct {
	*pair
	histories map[string]*History // keyed by stream
	numbers   map[string][]int    // acknowledged numbers, by subject
	last      map[string]string   // the stream that got a subject last
}

// publishFor publishes for d and at least until the first acknowledgement, whose latency it returns.
func (w *keyWriter) publishFor(d time.Duration) (first time.Duration) {
	w.t.Helper()
	began := time.Now()
	for time.Since(began) < d || first == 0 {
		err := w.publishOne()
		switch {
		case err == nil && first == 0:
			first = time.Since(began)
		case err != nil && first == 0 && time.Since(began) > time.Minute:
			w.t.Fatalf("nothing is acknowledged: %v\n%s", err, w.recentOutput())
		case err != nil:
			after(w.t, 10*time.Millisecond)
		}
	}
	return first
}

func (w *keyWriter) publishOne() error {
	w.sent++
	m := &nats.Msg{Subject: "orders.created." + strconv.Itoa(rand.IntN(50)), Data: []byte(strconv.Itoa(w.sent)), Header: nats.Header{"Nats-Msg-Id": {"m-" + strconv.Itoa(w.sent)}}}
	ctx, cancel := context.WithTimeout(w.t.Context(), 500*time.Millisecond)
	defer cancel()
	ack, err := w.js.PublishMsg(ctx, m, jetstream.WithRetryAttempts(0))
	if err != nil {
		return err
	}
	if w.last == nil {
		w.last, w.numbers = map[string]string{}, map[string][]int{}
	}
	if w.histories[ack.Stream] == nil {
		h := NewHistory()
		h.Key, h.Origin = lineOf, "us-east"
		w.histories[ack.Stream] = h
	}
	w.histories[ack.Stream].Acked(strconv.Itoa(w.sent), ack.Sequence)
	w.last[m.Subject], w.numbers[m.Subject] = ack.Stream, append(w.numbers[m.Subject], w.sent)
	return nil
}

// checkConverged checks each queue.
func (w *keyWriter) checkConverged() {
	w.t.Helper()
	for stream, h := range w.histories {
		w.checkLogConverged(h, stream, pairNodes[:2], pairNodes)
	}
}
