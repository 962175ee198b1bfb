//go:build slow

package chaos

import (
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/testkit"
)

// A duplicate of a running cluster broker exits with instructions, and the original stays leader. Once the original has
// stopped, the duplicate can replace it.
func TestSlowDuplicateClusterBrokerExits(t *testing.T) {
	t.Parallel()
	r := cluster(t, configs.FlushAsync, false)
	master := r.Master(t, "us-east")
	first := r.site(t, master)
	load := StartWorkload(t, r, 200, testkit.Seed(t), "us-east")
	progress(t, load)

	second := r.replace(t, master)
	second.process.Wait(t, 30*time.Second)
	if out := second.process.Output(); second.process.ExitCode() != 1 ||
		!strings.Contains(out, "another process runs as node "+master) || !strings.Contains(out, "stop that process first") {
		t.Errorf("the second process exited with %d:\n%s", second.process.ExitCode(), out)
	}
	progress(t, load)
	if now := r.Master(t, "us-east"); now != master {
		t.Errorf("%s leads the log, and no longer %s", now, master)
	}
	first.awaitReady(t)

	r.Kill(t, master)
	second.launch(t)
	second.awaitReady(t)
	*first = *second
	if account := checkConverged(t, r, load); account.Lost.Len() > 0 || account.Ledger > 0 {
		t.Errorf("I1: %d acknowledged messages were lost and %d are in a ledger", account.Lost.Len(), account.Ledger)
	}
}
