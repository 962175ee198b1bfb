//go:build slow

package chaos

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/store/storetest"
	"geomq/configs"
	"geomq/internal/testkit"
)

// Each kind of damage is repaired in the origin and in a replica, without fetching the whole log or losing consumers.
func TestSlowDamagedBlocksAreRepairedInPlace(t *testing.T) {
	t.Parallel()
	for _, compressed := range []bool{false, true} {
		t.Run(fmt.Sprint("compress=", compressed), func(t *testing.T) {
			t.Parallel()
			const entries = 500
			r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: func(c *configs.Config) {
				c.Logs[0].Uncompressed, c.Scrub.Rate = !compressed, 0
			}})
			h := holeHistory()
			fillWith(t, r, h, 1, entries, largeBody)
			holds(t, r, h, "eu-west", entries)
			for region, other := range map[string]string{"us-east": "eu-west", "eu-west": "us-east"} {
				js := connect(t, r.site(t, region).Region)
				if _, err := js.CreateConsumer(t.Context(), stream("us-east"), jetstream.ConsumerConfig{Durable: "kept"}); err != nil {
					t.Fatal(err)
				}
				span := 0
				for name := range blockDamages {
					if span == 1 {
						killAfterCheckpoint(t, r, region)
					} else {
						shutDown(t, r, region)
					}
					damageSpan(t, r, region, span, name)
					span++
					path := r.path(t, region, other).Open(0)
					r.Restart(t, region)
					verified(t, r)
					awaitRepaired(t, r, h, entries, region)
					if fetched := path.Bytes(); fetched == 0 || fetched > 2*8<<20 {
						t.Errorf("%s fetched %d bytes after a %s", region, fetched, name)
					}
				}
				if _, err := js.Consumer(t.Context(), stream("us-east"), "kept"); err != nil {
					t.Errorf("the consumer in %s: %v", region, err)
				}
			}
		})
	}
}

// The origin starts a new epoch, which the replica does not learn because its link is paused. Each repairs the other.
func TestSlowBlocksAreRepairedAcrossEpochs(t *testing.T) {
	t.Parallel()
	const entries = 250
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}})
	h := holeHistory()
	fillWith(t, r, h, 1, entries, largeBody)
	holds(t, r, h, "eu-west", entries)
	if out, code := testkit.Run(t, "link", "pause", "us-east:eu-west", "--anyway", "--yes", "--admin", r.admin("eu-west")); code != 0 {
		t.Fatal(out)
	}
	r.Kill(t, "us-east")
	h.RecordDiskLoss("us-east", time.Time{})
	if err := reboot(r.site(t, "us-east").data); err != nil {
		t.Fatal(err)
	}
	r.Restart(t, "us-east")
	for region, other := range map[string]string{"us-east": "eu-west", "eu-west": "us-east"} {
		shutDown(t, r, region)
		damageSpan(t, r, region, 1, "lost file")
		r.Restart(t, region)
		awaitCommandText(t, r, region, restoredText+other, true, "events")
	}
	for region, epochs := range map[string]int{"us-east": 2, "eu-west": 1} {
		held, err := h.ReadCopy(t.Context(), r.site(t, region).Region, stream("us-east"))
		if err != nil || len(held.Entries) != entries || len(held.Epochs) != epochs {
			t.Errorf("%s holds %d entries and the epochs %s, want %d and %d epochs (%v)", region, len(held.Entries), held.Epochs, entries, epochs, err)
		}
	}
}

// Both holders have lost entries of the same sealed block. Each restores what the other has. The operator then records the rest
// as lost, as docs/operating.md describes.
func TestSlowOverlappingHolesInAllHolders(t *testing.T) {
	t.Parallel()
	const entries = 2100
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}})
	h := holeHistory()
	fillWith(t, r, h, 1, entries, largeBody/10)
	holds(t, r, h, "eu-west", entries)
	awaitCommandText(t, r, "eu-west", "2,048", true, "log", "ls") // sealed
	for _, region := range r.All() {
		shutDown(t, r, region.Name)
	}
	storetest.Corrupt(t, r.site(t, "us-east").data, eastLog, 400)
	storetest.Corrupt(t, r.site(t, "us-east").data, eastLog, 700)
	storetest.Corrupt(t, r.site(t, "eu-west").data, eastLog, 700)
	r.Restart(t, "us-east")
	r.Restart(t, "eu-west")
	command := func(args ...string) (string, int) {
		return testkit.Run(t, append(args, "--admin", r.admin("us-east"))...)
	}
	command("verify") // finds the damage
	awaitCommandText(t, r, "us-east", restoredText+"eu-west", true, "events")
	left := countStored(t, r, "eu-west")
	repair := []string{"log", "repair", stream("us-east"), "--region", "eu-west", "--yes"}
	if out, code := command(repair...); code != exitRefused || !strings.Contains(out, "is missing offsets") {
		t.Fatalf("the replica is rebuilt from an origin with a hole: exit code %d\n%s", code, out)
	}

	shutDown(t, r, "us-east")
	if err := os.Remove(filepath.Join(r.site(t, "us-east").data, "running")); err != nil {
		t.Fatal(err)
	}
	r.Restart(t, "us-east")
	awaitCommandText(t, r, "us-east", "The loss is recorded", true, "events")
	awaitCommandText(t, r, "us-east", "is rebuilt from us-east", true, repair...) // refused until eu-west has reconnected
	verified(t, r)
	for _, region := range r.All() {
		testkit.Await(t, convergeTimeout, func(context.Context) error { // verify compares only what the rebuilt replica has so far
			if n := countEntries(t, r, region.Name); n < left || n >= entries {
				return fmt.Errorf("%s holds %d of %d entries, but %d had survived", region.Name, n, entries, left)
			}
			return nil
		})
		awaitCommandText(t, r, region.Name, "is missing", false, "status")
	}
}

// In a cluster without other regions, a former leader loses some chunks while a follower is down and falls far behind. Both
// end up with all entries. Then a follower's scrubber finds a flipped bit.
func TestSlowClusterRepairsBlocksFromItsBrokers(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east"}, Brokers: map[string]int{"us-east": 3}, Configure: func(c *configs.Config) { c.Scrub.Rate = 64 << 20 }})
	h, leader := holeHistory(), r.Master(t, "us-east")
	var followers []string
	for _, name := range r.Nodes("us-east") {
		if name != leader {
			followers = append(followers, name)
		}
	}
	fillAt(t, r.site(t, leader).Region, h, 1, 250, largeBody)
	inSync(t, r, followers[1])
	shutDown(t, r, followers[1])
	fillAt(t, r.site(t, r.Master(t, "us-east")).Region, h, 251, 350, largeBody)
	shutDown(t, r, leader)
	damageSpan(t, r, leader, 1, "lost file")
	r.Restart(t, leader)
	awaitLogged(t, r, leader, restoredText+"other brokers")
	r.Restart(t, followers[1])
	inSync(t, r, followers[1])

	shutDown(t, r, followers[0])
	damageSpan(t, r, followers[0], 1, "flipped bit")
	r.Restart(t, followers[0])
	awaitLogged(t, r, followers[0], "entries of "+stream("us-east"))
	awaitRepaired(t, r, h, 350, leader)
	for _, name := range r.Nodes("us-east") {
		if output := r.Output(t, name); strings.Contains(output, "is being fetched again") || name == followers[1] && strings.Contains(output, restoredText) {
			t.Errorf("%s has fetched entries that it had:\n%s", name, output)
		}
	}
}

func TestSlowGroupWaitsForCorruptEntry(t *testing.T) {
	t.Parallel()
	t.Run("replica", func(t *testing.T) { groupReadsCorruptEntry(t, "eu-west", 1, false) })
	t.Run("compressed", func(t *testing.T) { groupReadsCorruptEntry(t, "us-east", 1, true) })
	t.Run("cluster", func(t *testing.T) { groupReadsCorruptEntry(t, "us-east", 3, false) })
}
