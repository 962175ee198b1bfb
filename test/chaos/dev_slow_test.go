//go:build slow

package chaos

import (
	"strings"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// TestSlowThreeBrokersPerRegion kills a whole deployment of six brokers.
func TestSlowThreeBrokersPerRegion(t *testing.T) {
	t.Parallel()
	d := StartDev(t, t.TempDir(), "--brokers", "3", "--regions", "north,south")
	publish := func() {
		if out, code := testkit.Run(t, "pub", "orders.created.1", "x", "--count", "500", "--admin", d.Regions[0].Admin, "--region", "north"); code != 0 {
			t.Fatalf("pub: %d %s", code, out)
		}
	}
	publish()
	d.Process.Kill()
	d.Restart(t)
	publish()
	d.Verify(t, 60*time.Second)
	out, code := testkit.Run(t, "log", "ls", "--json", "--admin", d.Regions[0].Admin)
	if code != 0 || strings.Count(strings.ReplaceAll(out, " ", ""), `"entries":1000,`) != 2 {
		t.Errorf("log ls: %d\n%s", code, out)
	}
}
