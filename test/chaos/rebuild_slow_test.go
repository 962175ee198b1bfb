//go:build slow

package chaos

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// A region with untrusted disks is rebuilt from scratch, while messages are published and a group consumes in all
// regions.
func TestSlowRegionRebuildUnderLoad(t *testing.T) {
	rebuild(t, 1, func(r *Regions) {
		out, code := testkit.Run(t, "region", "rebuild", "us-east", "--set-aside", "--reason", "bit flips", "--yes", "--admin", r.admins())
		if t.Log(out); code != 0 {
			t.Fatalf("exit code %d", code)
		}
	})
}

// A multi-broker region refuses --set-aside and explains the manual procedure.
func TestSlowClusterRegionRebuild(t *testing.T) {
	rebuild(t, 3, func(r *Regions) {
		out, code := testkit.Run(t, "region", "rebuild", "us-east", "--set-aside", "--yes", "--admin", r.admins())
		if t.Log(out); code != 5 || !strings.Contains(out, "geomq region drain us-east") || !strings.Contains(out, "empty data directories") {
			t.Fatalf("exit code %d", code)
		}
		r.retryOperation(t, "us-east", "region", "drain", "us-east", "--yes")
		for _, name := range r.Nodes("us-east") {
			r.site(t, name).up = false
			r.site(t, name).process.Interrupt()
			r.Wipe(t, name)
		}
		for _, name := range r.Nodes("us-east") {
			r.Launch(t, name)
		}
		r.retryOperation(t, "us-east", "region", "rebuild", "us-east")
	})
}

// rebuild rebuilds a region of the given size. No acknowledged message is lost, the region fails back, and the group
// neither skips messages nor repeats acknowledged ones.
func rebuild(t *testing.T, brokers int, how func(*Regions)) {
	r := StartRegions(t, Options{Brokers: map[string]int{"us-east": brokers}, Configure: fastFailback})
	all := []string{"us-east", "eu-west", "ap-south"}
	awaitJoined(t, r, all...)
	group := startGroupWorkload(t, r, 5*time.Second)
	group.startMembers(t, r)
	load := StartWorkload(t, r, 200, testkit.Seed(t))
	reached(t, load, "eu-west", "us-east", 1000)
	how(r)
	r.AwaitFailover(t, 3*time.Minute, "us-east", "us-east", all...)
	before := load.Histories["us-east"].AckCount()
	testkit.Await(t, time.Minute, func(context.Context) error {
		if now := load.Histories["us-east"].AckCount(); now < before+200 {
			return fmt.Errorf("us-east has failed back, but only %d messages were acknowledged since", now-before)
		}
		return nil
	})
	if account := checkConverged(t, r, load); account.Lost.Len() > 0 || account.Ledger > 0 {
		t.Errorf("I1: %d acknowledged messages were lost and %d are in a ledger", account.Lost.Len(), account.Ledger)
	}
	entries, twice, err := group.account(t.Context(), failbackTimeout)
	if err == nil {
		err = group.checkRedeliveries(twice, nil)
	}
	if err != nil {
		t.Error(err)
	}
	t.Logf("the group processed %d entries, %d of them twice", entries, len(twice))
}
