//go:build slow

package node_test

import (
	"testing"
	"time"

	"geomq/internal/admin/api"
)

// All brokers of a region are restored from old disks while the other region is down. The leader fences the log and waits
// for that region, so the followers must not open the log either.
func TestSlowFollowersWaitForTheRecoveryOfAFencedLog(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, longOpenWait(t))
	restore := w.snapshotDisks(brokers)
	w.await(brokers[0])
	last := w.publish(w.client(brokers[0]), 20)
	w.holds("eu-west", orders.Stream(), last)
	restore()

	w.start(brokers...)
	w.awaitRecovering(brokers...)
	time.Sleep(3 * time.Second) // each follower asks the leader several times
	for _, name := range brokers {
		if state := w.log(name).State; state != api.LogOpening {
			t.Errorf("the log is %s at %s during its recovery, want %s", state, name, api.LogOpening)
		}
	}

	w.start("eu-west")
	for _, name := range brokers {
		w.await(name)
	}
	if next := w.awaitAccepted(w.client(brokers[0])); next <= last {
		t.Errorf("got offset %d after %d", next, last)
	}
}
