//go:build slow

package chaos

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
)

// The master is paused until it is replaced. Its ledger must have the messages that only it had stored before the pause, and
// any that it acknowledges on resuming.
func TestSlowPausedMasterIsReplaced(t *testing.T) {
	const batch = 50
	p := startPair(t, true)
	master, slave := p.master()
	p.connectVia(slave)
	p.publishFor(2 * time.Second)
	direct := connect(t, p.nodes[master].Region)

	// A master usually notices its expired lease before it reads its sockets, which would leave the ledger empty.
	// So it also acknowledges a batch while neither the slave nor the other region replicates its log.
	west := p.nodes["eu-west-1"].Admin
	mustRun(t, "link", "pause", "us-east:eu-west", "--anyway", "--yes", "--admin", west)
	p.paths[slave].Reset()
	if acked := p.countAcks(p.send(direct, batch), testkit.RequestTimeout); acked != batch {
		t.Fatalf("the master acknowledged %d of %d messages", acked, batch)
	}
	p.nodes[master].process.Pause()
	late := p.send(direct, batch) // buffered in its socket until it resumes
	t.Logf("the first new acknowledgement took %s", p.resumes())
	p.nodes[master].process.Resume()
	p.paths[slave].Heal()
	ackedLate := p.countAcks(late, 5*time.Second) // it discards queued publishes without a reply when its lease ends
	mustRun(t, "link", "resume", "us-east:eu-west", "--yes", "--admin", west)
	p.publishFor(time.Second)
	if inLedger := p.checkConverged(); inLedger < batch+ackedLate {
		t.Errorf("I8: the ledger has %d messages, want %d from before the pause and %d from after it", inLedger, batch, ackedLate)
	}
	if now, _ := p.master(); now != slave {
		t.Errorf("%s is master", now)
	}
}

// countAcks records the publishes that are acknowledged within timeout, and returns their number.
func (p *pair) countAcks(futures []jetstream.PubAckFuture, timeout time.Duration) (acked int) {
	ctx, cancel := context.WithTimeout(p.t.Context(), timeout)
	defer cancel()
	for _, f := range futures {
		select {
		case ack := <-f.Ok():
			p.Acked(f.Msg().Header.Get(jetstream.MsgIDHeader), ack.Sequence)
			acked++
		case <-f.Err():
		case <-ctx.Done():
		}
	}
	return acked
}

// throughout fails the test unless condition holds for the whole duration.
func throughout(t *testing.T, long time.Duration, condition func(context.Context) error) {
	t.Helper()
	for began := time.Now(); time.Since(began) < long; after(t, 100*time.Millisecond) {
		if err := condition(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// TestSlowFailovers repeatedly kills the master under load, sometimes together with the slave.
func TestSlowFailovers(t *testing.T) {
	p := startPair(t, true)
	rng := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	for range 8 {
		master, slave := p.master()
		p.connectVia(slave)
		p.publishFor(time.Second + time.Duration(rng.Int64N(int64(2*time.Second))))
		p.nodes[master].process.Kill()
		if both := rng.IntN(3) == 0; both {
			p.nodes[slave].process.Kill()
			p.launch(slave)
		}
		took := p.publishFor(maxFailoverTime + time.Duration(rng.Int64N(int64(time.Second))))
		t.Logf("%s was killed, the first new acknowledgement took %s", master, took)
		p.launch(master)
		p.publishFor(time.Duration(rng.Int64N(int64(2 * time.Second))))
	}
	p.publishFor(maxFailoverTime)
	p.checkConverged()
}

// Without a witness, only an operator can promote a slave.
func TestSlowManualPromotion(t *testing.T) {
	p := startPair(t, false)
	master, slave := p.master()
	p.connectVia(slave)
	p.publishFor(time.Second)
	p.nodes[master].process.Kill()
	throughout(t, maxFailoverTime, func(ctx context.Context) error {
		if p.ready(ctx, slave) == nil {
			return errors.New("a slave took over by itself")
		}
		return nil
	})
	out, code := testkit.Run(t, "region", "promote", "us-east", slave, "--without", master, "--reason", "it is dead", "--yes", "--admin", p.nodes[slave].Admin)
	if code != 0 {
		t.Fatalf("exit code %d:\n%s", code, out)
	}
	p.publishFor(2 * maxFailoverTime)
	p.launch(master)
	p.publishFor(time.Second)
	p.checkConverged()
}
