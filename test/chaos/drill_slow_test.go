//go:build slow

package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/testkit"
)

func TestSlowDrillUnderLoad(t *testing.T) {
	r := StartRegions(t, Options{Configure: func(c *configs.Config) {
		c.Logs = append(c.Logs, configs.Log{Name: "PROBES", Topics: []geo.Topic{"probes.>"}})
	}})
	awaitJoined(t, r, "us-east", "eu-west", "ap-south")
	l := boundedGroupWorkload(t, r, 30*time.Second, 200)
	l.startMembers(t, r)
	w := StartWorkload(t, r, 200, 1)
	drill := func(more ...string) []string {
		return append([]string{"drill", "us-east", "--subject", "probes.drill", "--yes", "--admin", r.site(t, "eu-west").Admin}, more...)
	}
	awaitState := func(want states.State) {
		t.Helper()
		testkit.Await(t, time.Minute, func(ctx context.Context) error {
			for _, at := range []string{"us-east", "eu-west"} {
				if got, err := r.RegionStatus(ctx, at, "us-east"); err != nil || got.State != want {
					return fmt.Errorf("in %s, us-east is %s, not %s: %v", at, got.State, want, err)
				}
			}
			return nil
		})
	}

	out, code := testkit.Run(t, drill("--hold", "3s", "--json")...)
	var report struct {
		Passed     bool
		FailedOver int     `json:"probes_failed_over"`
		RTO        float64 `json:"rto_seconds"`
	}
	if code != 0 || json.NewDecoder(strings.NewReader(out[strings.Index(out, "{"):])).Decode(&report) != nil || !report.Passed || report.FailedOver == 0 || report.RTO <= 0 {
		t.Fatalf("the drill exited with code %d:\n%s", code, out)
	}
	t.Log(out)
	awaitState(states.Up)

	killed := testkit.Start(t, drill("--hold", "1h")...)
	awaitState(states.Drained)
	if out, code := testkit.Run(t, drill()...); code != 5 || !strings.Contains(out, "us-east is drained") {
		t.Errorf("a second drill exited with code %d:\n%s", code, out)
	}
	killed.Kill()
	awaitState(states.Up)

	checkConverged(t, r, w)
	if _, twice, err := l.account(t.Context(), failbackTimeout); err != nil || l.checkRedeliveries(twice, nil) != nil {
		t.Errorf("%d messages were processed twice: %v", len(twice), err)
	}
}
