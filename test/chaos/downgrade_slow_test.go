//go:build slow

package chaos

import (
	"context"
	"fmt"
	"testing"

	"geomq/geo"
	"geomq/internal/testkit"
)

// Nodes are downgraded one at a time to the previous release and upgraded again, while producers and a group run.
// Nothing is lost as long as no new feature is enabled.
func TestSlowRollingDowngrade(t *testing.T) { rollingDowngrade(t, 1, true) }

func TestSlowRollingDowngradeOfCluster(t *testing.T) { rollingDowngrade(t, 3, true) }

func TestSlowUnpreparedDowngradeOfCluster(t *testing.T) { rollingDowngrade(t, 3, false) }

func rollingDowngrade(t *testing.T, brokers int, prepared bool) {
	before := releases[len(releases)-1]
	old := testkit.Released(t, before.commit)
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": brokers}})
	load := StartWorkload(t, r, 300, testkit.Seed(t))
	work := runningGroup(t, r)
	testkit.Await(t, convergeTimeout, func(ctx context.Context) error { // so that there are seals to convert
		ends, err := load.Ends(ctx)
		for log, end := range ends {
			if end < 2*geo.BlockSize {
				return fmt.Errorf("%s ends at %d", log, end)
			}
		}
		return err
	})
	if prepared { // eu-west is downgraded without this step, and must skip nothing either
		if out, code := testkit.Run(t, "group", "downgrade", "us-east", "--yes", "--admin", r.sites[0].Admin); code != 0 {
			t.Fatal(out)
		}
	}
	var away []outage
	for _, run := range []program{oldProgram(old, before.newerOptions), testkit.Start} {
		for _, s := range r.sites {
			away = append(away, r.switchBinary(t, load, s, run))
			for _, program := range []string{old, testkit.Binary(t)} {
				checkCommands(t, program, s.Admin)
			}
		}
	}
	if account := checkConverged(t, r, load); account.Lost.Len() > 0 || account.Ledger > 0 {
		t.Errorf("I1: %d acknowledged messages were lost and %d are in a ledger", account.Lost.Len(), account.Ledger)
	}
	work.check(t, away...)
	if brokers > 1 {
		r.awaitSharedSeals(t, "us-east")
	}
}
