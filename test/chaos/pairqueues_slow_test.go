//go:build slow

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/testkit"
)

// The number of queues changes repeatedly under load, and the master is killed during each change. The next master
// knows the decision. All copies converge, acknowledged messages are in them or in a ledger, and every region keeps the
// order of each key.
func TestSlowQueueChangesSurviveMasterKills(t *testing.T) {
	seed := testkit.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	p := startPairWith(t, true, func(c *configs.Config) { c.Logs[0].Queues, c.Logs[0].Key.Token = 2, 3 })
	w := keyWriter{pair: p, histories: map[string]*History{}}
	for queues, i := 2, 0; i < 8; i++ {
		queues = 1 + (queues+rng.IntN(4))%5
		command := func(at string) []string {
			return []string{"log", "queues", Log, strconv.Itoa(queues), "--region", "us-east", "--yes", "--admin", p.nodes[at].Admin}
		}
		master, slave := p.master()
		p.connectVia(slave)
		w.publishFor(time.Second)
		testkit.Start(t, command(master)...)
		w.publishFor(time.Duration(rng.Int64N(int64(time.Second))))
		p.nodes[master].process.Kill()
		t.Logf("to %d queues, and %s is killed; the first new acknowledgement took %s", queues, master, w.publishFor(time.Second))
		p.launch(master)
		testkit.Await(t, 2*time.Minute, func(context.Context) error {
			if out, code := testkit.Run(t, command(slave)...); code != 0 {
				return fmt.Errorf("%v: exit code %d: %s", command(slave), code, out)
			}
			return nil
		})
		w.publishFor(time.Second)
	}
	w.checkConverged()
	left := w.left()
	for _, name := range pairNodes {
		testkit.Await(t, 2*time.Minute, func(ctx context.Context) error { return checkKeyOrder(ctx, p.nodes[name].Region, left) })
	}
}

// left returns the acknowledged numbers that are in no ledger, by subject.
func (w *keyWriter) left() map[string][]int {
	lost := map[string]bool{}
	for _, kept := range w.ledger(pairNodes[:2]) {
		for _, id := range kept {
			lost[lineOf(id)] = true
		}
	}
	left := map[string][]int{}
	for subject, numbers := range w.numbers {
		left[subject] = slices.DeleteFunc(numbers, func(n int) bool { return lost[strconv.Itoa(n)] })
	}
	return left
}
