//go:build slow

package chaos

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
)

// member is a plain group member behind a gateway that records when it acknowledged each message.
type member struct {
	mu   sync.Mutex
	done map[string][]time.Time // keyed by key
}

func (m *member) work(ctx context.Context, js jetstream.JetStream) {
	for ctx.Err() == nil {
		c, err := js.Consumer(ctx, "ORDERS@us-east", "BILLING")
		if err != nil {
			continue
		}
		batch, err := c.Fetch(20, jetstream.FetchMaxWait(300*time.Millisecond))
		if err != nil {
			continue
		}
		for entry := range batch.Messages() {
			if short, cancel := context.WithTimeout(ctx, time.Second); entry.DoubleAck(short) == nil {
				m.mu.Lock()
				key := cmp.Or(entry.Headers().Get(nats.MsgIdHdr), entry.Headers().Get("Gq-"+nats.MsgIdHdr)) // the header in a former slave's copy
				m.done[key] = append(m.done[key], time.Now())
				m.mu.Unlock()
				cancel()
			} else {
				cancel()
			}
		}
	}
}

// Masters are killed one after another. A group reprocesses only messages that were acknowledged in the last second
// before a kill.
func TestSlowGroupSurvivesMasterFailover(t *testing.T) {
	p := startPair(t, true)
	master, slave := p.master()
	out, code := testkit.Run(t, "group", "create", "BILLING", "--topic", "orders.>", "--ack-wait", "5s", "--yes", "--admin", p.nodes[master].Admin)
	if code != 0 {
		t.Fatalf("exit code %d:\n%s", code, out)
	}
	m := &member{done: map[string][]time.Time{}}
	var killed []time.Time
	for range 3 {
		p.connectVia(slave)
		ctx, leave := context.WithCancel(t.Context())
		var working sync.WaitGroup
		working.Go(func() { m.work(ctx, p.js) })
		p.publishFor(6 * time.Second)
		killed = append(killed, time.Now())
		p.nodes[master].process.Kill()
		p.publishFor(2 * maxFailoverTime)
		p.launch(master)
		p.publishFor(2 * time.Second)
		testkit.Await(t, time.Minute, func(context.Context) error {
			m.mu.Lock()
			defer m.mu.Unlock()
			if n, want := len(m.done), p.AckCount(); n < want*99/100 {
				return fmt.Errorf("%d of %d are done", n, want)
			}
			return nil
		})
		leave()
		working.Wait()
		master, slave = p.master()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	twice := 0
	for key, at := range m.done {
		if len(at) == 1 {
			continue
		}
		twice++
		excused := false
		for _, k := range killed {
			excused = excused || at[0].After(k.Add(-ackSyncDelay)) && at[0].Before(k.Add(ackSyncDelay))
		}
		if !excused {
			t.Errorf("%s was done at %v, masters were killed at %v", key, at, killed)
		}
	}
	t.Logf("%d entries were processed, %d of them twice", len(m.done), twice)
}
