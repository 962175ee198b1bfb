package failover

import (
	"slices"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
)

// The voters may not have changed yet. The node still remembers the change.
func TestCrashBeforeEnforceKeepsOldMembership(t *testing.T) {
	file := configs.Defaults()
	file.Region, file.Regions, file.Data = "us-east", []geo.Region{"us-east", "eu-west"}, t.TempDir()
	file.FillDefaults()
	open := func(running, known []geo.Region) *Registry {
		t.Helper()
		p, err := OpenRegistry(&file)
		if err != nil {
			t.Fatal(err)
		}
		if got := p.With(&file).Regions; !slices.Equal(got, running) {
			t.Errorf("running regions are %v, want %v", got, running)
		}
		if got := p.Parties(); !slices.Equal(got, known) {
			t.Errorf("known regions are %v, want %v", got, known)
		}
		return p
	}
	both, alone := file.Regions, []geo.Region{"us-east"}
	p := open(both, both)
	if err := p.Add(states.Membership{Region: "eu-west", Number: 1, Gone: true, By: "eu-west"}); err != nil {
		t.Fatal(err)
	}
	p = open(both, alone)
	if _, err := p.Enforce(p.Changes()); err != nil {
		t.Fatal(err)
	}
	open(alone, alone)
}

// A region must report every change that concerns another region.
func TestHasApplied(t *testing.T) {
	file := configs.Defaults()
	file.Region, file.Regions, file.Data = "us-east", []geo.Region{"us-east", "eu-west", "tokyo"}, t.TempDir()
	file.FillDefaults()
	p, err := OpenRegistry(&file)
	if err != nil {
		t.Fatal(err)
	}
	gone := states.Membership{Region: "tokyo", Number: 2, Gone: true, By: "us-east"}
	for _, c := range []struct {
		from    geo.Region
		applied uint64
		want    bool
	}{{"eu-west", 0, false}, {"eu-west", 1, false}, {"eu-west", 2, true}, {"tokyo", 0, true}} {
		record := MembershipRecord{Membership: gone, Applied: c.applied > 0}
		if c.applied > 0 {
			record.Number = c.applied
		}
		if err := p.Add(gone); err != nil {
			t.Fatal(err)
		}
		if err := p.Read(c.from, record); err != nil {
			t.Fatal(err)
		}
		if got := p.HasApplied(c.from); got != c.want {
			t.Errorf("%s has applied number %d: got %v", c.from, c.applied, got)
		}
	}
	if err := p.Add(states.Membership{Region: "eu-west", Number: 1, Gone: true, By: "eu-west"}); err != nil {
		t.Fatal(err)
	}
	if !p.HasApplied("tokyo") {
		t.Error("tokyo, which was removed at the same time as eu-west, is waited for")
	}
	if all := p.Gone(); !slices.Equal(all, []geo.Region{"eu-west", "tokyo"}) || !p.Of("tokyo").Gone || p.AllInForce() {
		t.Errorf("removed regions: %v", all)
	}
}

// us-east runs without tokyo, whose votes it needs before it can remove eu-west.
func TestAdditionsAreEnforcedBeforeRemovals(t *testing.T) {
	file := configs.Defaults()
	file.Region, file.Regions, file.Data = "us-east", []geo.Region{"us-east", "eu-west", "tokyo"}, t.TempDir()
	file.FillDefaults()
	p, err := OpenRegistry(&file)
	if err != nil {
		t.Fatal(err)
	}
	enforce := func(changes states.Memberships, want ...geo.Region) {
		t.Helper()
		if _, err := p.Enforce(changes); err != nil {
			t.Fatal(err)
		}
		if regions := p.With(&file).Regions; !slices.Equal(regions, want) {
			t.Errorf("running regions are %v, want %v", regions, want)
		}
	}
	take := func(membership states.Membership) {
		t.Helper()
		if err := p.Add(membership); err != nil {
			t.Fatal(err)
		}
	}
	take(states.Membership{Region: "tokyo", Number: 1, Gone: true, By: "tokyo"})
	enforce(p.Changes(), "us-east", "eu-west")
	take(states.Membership{Region: "tokyo", Number: 2, By: "eu-west"})
	take(states.Membership{Region: "eu-west", Number: 1, Gone: true, By: "eu-west"})
	enforce(p.WithoutRemovalOf(p.With(&file).Regions), "us-east", "eu-west", "tokyo")
	enforce(p.Changes(), "us-east", "tokyo")
}
