package mirror

import (
	"strings"
	"testing"
	"time"
)

// The holder sends heartbeats and reports more entries, but its reader returns one entry and then stalls. With no other
// region to pull from, only the holder can recover.
func TestSourceRestartsStalledReader(t *testing.T) {
	inWorld(t, func(w *world) {
		w.origin.publish(w.rand, 3000)
		w.origin.faults.stalled = true
	}, func(w *world) {
		time.Sleep(stallTimeout / 2)
		if end := w.replica().end(); end != 1 {
			t.Fatalf("the replica ends at %d, 1 entry has been read", end)
		}
		w.origin.change(func() { w.origin.faults.stalled = false }) // the existing reader stays stalled
		w.within(stallTimeout, w.behind)
		w.equal()
		w.logMu.Lock()
		defer w.logMu.Unlock()
		if !strings.Contains(w.log.String(), "nothing after offset 1 of ORDERS@us-east was read in us-east for 20s although it ends at 3000") {
			t.Errorf("the reason for ending the session was not logged:\n%s", &w.log)
		}
	})
}
