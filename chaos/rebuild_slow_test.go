//go:build slow

package chaos

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"geomq/geotest"
)

// The disks of a region are not to be trusted any more: it begins with nothing, while members
// of a group work in all regions and messages are published.
func TestSlowARegionIsRebuiltWhileAGroupWorks(t *testing.T) {
	rebuild(t, 1, func(r *Regions) {
		out, code := geotest.Run(t, "region", "rebuild", "us-east", "--set-aside", "--reason", "bit flips", "--yes", "--admin", r.admins())
		if t.Log(out); code != 0 {
			t.Fatalf("exit code %d", code)
		}
	})
}

// A region of several brokers refuses that, and says what to do instead.
func TestSlowARegionOfSeveralBrokersIsRebuilt(t *testing.T) {
	rebuild(t, 3, func(r *Regions) {
		out, code := geotest.Run(t, "region", "rebuild", "us-east", "--set-aside", "--yes", "--admin", r.admins())
		if t.Log(out); code != 5 || !strings.Contains(out, "geomq region drain us-east") || !strings.Contains(out, "empty data folders") {
			t.Fatalf("exit code %d", code)
		}
		r.orders(t, "us-east", "region", "drain", "us-east", "--yes")
		for _, name := range r.Nodes("us-east") {
			r.site(t, name).up = false
			r.site(t, name).process.Interrupt()
			r.Wipe(t, name)
		}
		for _, name := range r.Nodes("us-east") {
			r.Launch(t, name)
		}
		r.orders(t, "us-east", "region", "rebuild", "us-east")
	})
}

// rebuild has a region of so many brokers rebuilt. Nothing acknowledged is lost, the region's
// work comes home, and the group leaves nothing out and repeats nothing that it had finished.
func rebuild(t *testing.T, brokers int, how func(*Regions)) {
	r := StartRegions(t, Options{Brokers: map[string]int{"us-east": brokers}, Configure: soonHome})
	all := []string{"us-east", "eu-west", "ap-south"}
	joined(t, r, all...)
	group := startLabour(t, r, 5*time.Second)
	group.hire(t, r)
	load := StartWorkload(t, r, 200, geotest.Seed(t))
	reached(t, load, "eu-west", "us-east", 1000)
	how(r)
	r.AwaitStanding(t, 3*time.Minute, "us-east", "us-east", all...)
	before := load.Histories["us-east"].AckCount()
	geotest.Await(t, time.Minute, func(context.Context) error {
		if now := load.Histories["us-east"].AckCount(); now < before+200 {
			return fmt.Errorf("us-east is home, and only %d messages were acknowledged since", now-before)
		}
		return nil
	})
	if account := settled(t, r, load); account.Nowhere.Len() > 0 || account.Ledger > 0 {
		t.Errorf("I1: of what was acknowledged %d are nowhere, %d in a ledger", account.Nowhere.Len(), account.Ledger)
	}
	entries, twice, err := group.account(t.Context(), homePatience)
	if err == nil {
		err = group.repeated(twice, nil)
	}
	if err != nil {
		t.Error(err)
	}
	t.Logf("the group worked on %d entries, %d of them twice", entries, len(twice))
}
