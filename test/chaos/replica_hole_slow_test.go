//go:build slow

package chaos

import (
	"testing"
	"time"
)

// tearSpan simulates a power cut in a killed region: the host has rebooted, and the second half of a span of us-east's log is lost.
func tearSpan(t *testing.T, r *Regions, region string, span int) {
	t.Helper()
	damageSpan(t, r, region, span, "truncated file")
	if err := reboot(r.site(t, region).data); err != nil {
		t.Fatal(err)
	}
}

const missingText = "is missing entries"

// startFilledRegions starts three regions that each hold 250 large entries of us-east.
func startFilledRegions(t *testing.T) (*Regions, *History) {
	t.Helper()
	r := StartRegions(t, Options{})
	h := holeHistory()
	fillWith(t, r, h, 1, 250, largeBody)
	for _, region := range r.All() {
		holds(t, r, h, region.Name, 250)
	}
	return r, h
}

// countStored is like countEntries for a copy with missing entries, at which a reader would wait.
func countStored(t *testing.T, r *Regions, region string) int {
	t.Helper()
	s, err := connect(t, r.site(t, region).Region).Stream(t.Context(), stream("us-east"))
	if err != nil {
		t.Fatal(err)
	}
	return int(s.CachedInfo().State.Msgs)
}

// All regions lose power, and the origin and one replica have different holes. While no other region is up, nothing is
// removed and the status explains the wait.
func TestSlowHolesEverywhereAfterAPowerCut(t *testing.T) {
	t.Parallel()
	r, h := startFilledRegions(t)
	for _, region := range r.All() {
		killAfterCheckpoint(t, r, region.Name)
	}
	h.RecordDiskLoss("us-east", time.Time{})
	tearSpan(t, r, "us-east", 0)
	tearSpan(t, r, "eu-west", 1)
	if err := reboot(r.site(t, "ap-south").data); err != nil {
		t.Fatal(err)
	}
	r.Restart(t, "eu-west")
	awaitCommandText(t, r, "eu-west", missingText, true, "status")
	left := countStored(t, r, "eu-west")
	if left >= 250 {
		t.Fatal("eu-west has no hole")
	}
	r.Kill(t, "eu-west") // a process crash keeps the unclean state
	r.Restart(t, "eu-west")
	awaitCommandText(t, r, "eu-west", missingText, true, "status")
	if n := countStored(t, r, "eu-west"); n != left {
		t.Errorf("of %d entries %d are left, although no other region is up", left, n)
	}
	r.Launch(t, "us-east")
	r.Restart(t, "ap-south")
	r.site(t, "us-east").awaitReady(t)
	awaitRepaired(t, r, h, 250, "us-east", "eu-west", "ap-south")
	fillWith(t, r, h, 251, 260, largeBody)
	awaitRepaired(t, r, h, 260, "us-east", "eu-west", "ap-south")
	verified(t, r)
	awaitCommandText(t, r, "eu-west", restoredText, true, "events")
	for _, region := range r.All() {
		awaitCommandText(t, r, region.Name, missingText, false, "status")
	}
}
