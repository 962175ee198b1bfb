package checkpoint

import (
	"path/filepath"
	"testing"

	"geomq/internal/testkit/must"
)

// A ceiling from other nodes is permanent, says nothing about what was acknowledged, and loses its Reported flag once the
// log is open.
func TestRaiseCeilingFromOtherNodes(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "notes")
	n := openCheckpoints(t, dir)
	must.NoError(t, n.RaiseCeiling(orders, 500_000))
	must.NoError(t, n.RaiseCeiling(orders, 400_000))
	n = openCheckpoints(t, dir)
	wantCheckpoint(t, n, orders, 0, 500_000)
	if checkpoint, _ := n.Checkpoint(orders); !checkpoint.Reported {
		t.Error("a ceiling from other nodes is not flagged as such")
	}
	must.NoError(t, n.Seen(orders, 20, 0))
	wantCheckpoint(t, n, orders, 20, 500_000)
	if checkpoint, _ := openCheckpoints(t, dir).Checkpoint(orders); checkpoint.Reported {
		t.Error("an open log has no checkpoint of its own")
	}
	must.NoError(t, n.RaiseCeiling(orders, 600_000))
	wantCheckpoint(t, n, orders, 20, 600_000)
	if checkpoint, _ := n.Checkpoint(orders); checkpoint.Reported {
		t.Error("the checkpoint of acknowledged offsets was forgotten")
	}
}
