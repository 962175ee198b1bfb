//go:build slow

package chaos

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"geomq/broker"
	"geomq/configs"
	"geomq/internal/admin/api"
)

// tearBlock simulates a power cut in a killed region: the host has rebooted, and the second half of one block of
// us-east's log is lost although the next block survived.
func tearBlock(t *testing.T, r *Regions, region string, block int) {
	t.Helper()
	cutBlock(t, r, region, block)
	if err := reboot(r.site(t, region).data); err != nil {
		t.Fatal(err)
	}
}

func cutBlock(t *testing.T, r *Regions, region string, block int) {
	t.Helper()
	if broker.UsesEngine {
		damageFullBlock(t, r, region, block-1, "truncated file", 0)
		return
	}
	msgs := filepath.Join(r.site(t, region).data, "jetstream", "APP", "streams", stream("us-east"), "msgs")
	if _, err := os.Stat(filepath.Join(msgs, fmt.Sprintf("%d.blk", block+1))); err != nil {
		t.Fatalf("there is no block after block %d: %v", block, err)
	}
	path := filepath.Join(msgs, fmt.Sprintf("%d.blk", block))
	info, err := os.Stat(path)
	if err == nil {
		err = os.Truncate(path, info.Size()/2)
	}
	if err == nil {
		err = ignoreNotExist(os.Remove(filepath.Join(msgs, "index.db")))
	}
	if err != nil {
		t.Fatal(err)
	}
}

const (
	missingText = "is missing offsets"
	rebuiltText = "rebuilt from "
)

// startFilledRegions starts three regions that each hold 250 large entries of us-east.
func startFilledRegions(t *testing.T, rebuild bool) (*Regions, *History) {
	t.Helper()
	r := StartRegions(t, Options{Configure: func(c *configs.Config) { c.Broker.RebuildWholeLogs = rebuild }})
	h := holeHistory()
	fillWith(t, r, h, 1, 250, largeBody)
	for _, region := range r.All() {
		holds(t, r, h, region.Name, 250)
	}
	return r, h
}

// A stream's files reach the disk independently, so a power cut can truncate an older block of a replica while a newer
// one survives. With broker.rebuild_whole_logs, the replica is rebuilt from any complete holder, without loss. It is not
// rebuilt after a mere process crash.
func TestSlowReplicaWithHoleIsRebuilt(t *testing.T) {
	if broker.UsesEngine {
		t.Skip("only JetStream's store rebuilds a replica because of a hole")
	}
	t.Parallel()
	r, h := startFilledRegions(t, true)

	r.Kill(t, "eu-west")
	fillWith(t, r, h, 251, 260, largeBody)
	tearBlock(t, r, "eu-west", 1)
	r.Restart(t, "eu-west")
	awaitRepaired(t, r, h, 260, "us-east", "eu-west", "ap-south")
	awaitCommandText(t, r, "eu-west", rebuiltText+"us-east", true, "events")
	verified(t, r)

	// The origin is down.
	r.Kill(t, "us-east")
	r.Kill(t, "ap-south")
	tearBlock(t, r, "ap-south", 2)
	r.Restart(t, "ap-south")
	awaitRepaired(t, r, h, 260, "eu-west", "ap-south")
	awaitCommandText(t, r, "ap-south", rebuiltText+"eu-west", true, "events")
	r.Restart(t, "us-east")
	verified(t, r)
	for _, region := range r.All() {
		awaitCommandText(t, r, region.Name, missingText, false, "status")
	}

	// Without a power cut the cause is unknown, so there is no automatic repair.
	r.Kill(t, "ap-south")
	cutBlock(t, r, "ap-south", 2)
	r.Restart(t, "ap-south")
	fillWith(t, r, h, 261, 270, largeBody)
	reaches(t, r, "ap-south", 270)
	if n := countStored(t, r, "ap-south"); n >= 270 {
		t.Errorf("ap-south holds %d entries", n)
	}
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

// reaches waits until a region's replica has reached offset.
func reaches(t *testing.T, r *Regions, region string, offset uint64) {
	t.Helper()
	r.AwaitLink(t, convergeTimeout, region, "us-east", fmt.Sprintf("at %d", offset), func(l api.Link) bool { return uint64(l.Applied) >= offset })
}

// All regions lose power, and the origin and one replica have different holes. While no other region is up, nothing is
// removed and the status explains the wait.
func TestSlowHolesEverywhereAfterAPowerCut(t *testing.T) {
	t.Parallel()
	r, h := startFilledRegions(t, false)
	for _, region := range r.All() {
		killAfterCheckpoint(t, r, region.Name)
	}
	h.RecordDiskLoss("us-east", time.Time{})
	tearBlock(t, r, "us-east", 1)
	tearBlock(t, r, "eu-west", 2)
	if err := reboot(r.site(t, "ap-south").data); err != nil {
		t.Fatal(err)
	}
	r.Restart(t, "eu-west")
	missingText := missingText
	if broker.UsesEngine {
		missingText = "is missing entries"
	} else {
		awaitCommandText(t, r, "eu-west", "as soon as another region is usable", true, "log", "show", stream("us-east"))
	}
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
