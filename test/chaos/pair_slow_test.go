//go:build slow

package chaos

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// The master is paused until it is replaced. Messages that it acknowledges on resuming must be in its ledger.
func TestSlowPausedMasterIsReplaced(t *testing.T) {
	p := startPair(t, true)
	master, slave := p.master()
	p.connectVia(slave)
	p.publishFor(2 * time.Second)
	direct := connect(t, p.nodes[master].Region)
	p.nodes[master].process.Pause()
	late := p.send(direct, 50) // buffered in its socket, and read first when it resumes
	took := p.publishFor(6 * time.Second)
	t.Logf("the first new acknowledgement took %s", took)
	p.nodes[master].process.Resume()
	zombie := 0
	for _, f := range late {
		select {
		case ack := <-f.Ok():
			p.Acked(f.Msg().Header.Get("Nats-Msg-Id"), ack.Sequence)
			zombie++
		case <-f.Err():
		case <-time.After(5 * time.Second):
			t.Fatal("a message was never answered")
		}
	}
	p.publishFor(time.Second)
	if lost := p.checkConverged(); lost < zombie {
		t.Errorf("I8: %d were acknowledged by a master that had been replaced, and the ledger has %d", zombie, lost)
	}
	t.Logf("%d were acknowledged on waking", zombie)
	if now, _ := p.master(); now != slave {
		t.Errorf("%s is master", now)
	}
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
