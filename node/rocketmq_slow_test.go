//go:build slow

package node_test

import (
	"testing"
	"time"
)

// Routes name one listener per region, but clients with an older route may still use another.
func TestSlowRocketMQKeepsOrderAcrossListeners(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, withRocketMQ)
	first, second := w.remoting(brokers[0]), w.remoting(brokers[1])
	first.send("1", "")
	one, two := first.consume("ledger", true), second.consume("ledger", true)
	one.receive("1")
	// The first listener's pull request expires meanwhile, so the second one receives the later messages.
	for began, sent := time.Now(), false; time.Since(began) < 9*time.Second; <-time.After(50 * time.Millisecond) {
		if !sent && time.Since(began) > 7*time.Second {
			first.send("2", "")
			first.send("3", "")
			sent = true
		}
		if got, _ := two.pull(10); len(got) > 0 {
			t.Fatalf("I13: the second listener delivered %q while the first had an earlier message", got)
		}
	}
	one.commit()
	two.receive("2", "3")
}
