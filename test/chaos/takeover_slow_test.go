//go:build slow

package chaos

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

// owners polls region at for the given time, and returns the successive regions that serve region about.
func (r *Regions) owners(t *testing.T, about, at string, long time.Duration) (owners []geo.Region) {
	t.Helper()
	throughout(t, long, func(ctx context.Context) error {
		s, err := r.RegionStatus(ctx, at, about)
		if n := len(owners); err == nil && (n == 0 || owners[n-1] != s.StandIn) {
			owners = append(owners, s.StandIn)
		}
		return err
	})
	return owners
}

// Links flap with the period of the failure detector. One flapping link changes nothing, because the other regions
// still reach the region. If all of its links flap, it fails over once, and fails back when they are stable.
func TestSlowFlappingLinksCauseAtMostOneFailover(t *testing.T) {
	t.Parallel()
	r, load, work, all := threeRegions(t, func(c *configs.Config) { c.Failover.HomeAfter = 5 * time.Second })
	period := configs.Defaults().Failover.DownAfter
	flap := func(times int, lose, heal func()) (owners []geo.Region) {
		for range times {
			lose()
			owners = append(owners, r.owners(t, "us-east", "ap-south", period)...)
			heal()
			owners = append(owners, r.owners(t, "us-east", "ap-south", period)...)
		}
		return slices.Compact(owners)
	}
	owners := flap(3, func() { r.Cut(t, "us-east", "eu-west", CutBlackHole) }, func() { r.Heal(t, "us-east", "eu-west") })
	if !slices.Equal(owners, []geo.Region{"us-east"}) {
		t.Errorf("one link flapped, and us-east was served by %v", owners)
	}
	away := outageNow()
	owners = flap(6, func() { r.isolate(t, "us-east") }, func() { r.rejoin(t, "us-east") })
	if len(owners) > 2 {
		t.Errorf("all links flapped, and us-east was served by %v", owners)
	}
	home := r.AwaitFailover(t, time.Minute, "us-east", "us-east", all...)
	away.to = time.Now().Add(ackLossWindow)
	t.Logf("us-east was served by %v, and failed back %s after the last flap", owners, home)
	checkConverged(t, r, load)
	work.check(t, away)
}

// With takeover: manual, the majority reports an unreachable region and waits for an operator.
func TestSlowManualTakeover(t *testing.T) {
	t.Parallel()
	r, load, work, all := threeRegions(t, func(c *configs.Config) {
		c.Failover.Takeover, c.Failover.HomeAfter = configs.TakeoverManual, time.Second
	})
	away := outageNow()
	r.Kill(t, "us-east")
	r.awaitState(t, "eu-west", "us-east", states.Suspect)
	throughout(t, 3*configs.Defaults().Failover.DownAfter, func(ctx context.Context) error {
		s, err := r.RegionStatus(ctx, "eu-west", "us-east")
		if err == nil && (s.State != states.Suspect || s.StandIn != "us-east") {
			err = fmt.Errorf("before the manual failover, eu-west reports: %s", s)
		}
		return err
	})
	if out, _ := testkit.Run(t, "status", "--json", "--admin", r.admin("eu-west")); !strings.Contains(out, "failover.takeover is manual") {
		t.Errorf("the status does not say why us-east has not failed over:\n%s", out)
	}
	if out, code := testkit.Run(t, "failover", "--from", "us-east", "--yes", "--admin", r.admin("eu-west")); code != 0 {
		t.Fatalf("failover exits with %d:\n%s", code, out)
	}
	r.AwaitFailover(t, 10*time.Second, "us-east", "eu-west", "eu-west", "ap-south")
	r.awaitState(t, "ap-south", "us-east", states.Down)
	r.Launch(t, "us-east")
	r.AwaitFailover(t, time.Minute, "us-east", "us-east", all...)
	away.to = time.Now().Add(ackLossWindow)
	checkConverged(t, r, load)
	work.check(t, away)
}

// twoSites starts two regions with a producer in each, and a group.
func twoSites(t *testing.T, configure func(*configs.Config)) (*Regions, *Workload, *groupWorkload) {
	t.Helper()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: configure})
	return r, StartWorkload(t, r, 100, testkit.Seed(t)), runningGroup(t, r)
}

// With on_silence: takeover, two partitioned regions take over from each other and both accept messages. After the
// heal, both fail back and converge.
func TestSlowTwoSitesTakeOverFromEachOther(t *testing.T) {
	t.Parallel()
	r, load, work := twoSites(t, func(c *configs.Config) {
		c.Failover.OnSilence, c.Failover.HomeAfter = configs.SilenceTakeover, time.Second
	})
	awaitJoined(t, r, "us-east", "eu-west")
	apart := outageNow()
	r.Cut(t, "us-east", "eu-west", CutBlackHole)
	for own, other := range map[string]string{"us-east": "eu-west", "eu-west": "us-east"} {
		r.AwaitFailover(t, 30*time.Second, other, own, own)
		r.awaitState(t, own, other, states.Down)
		end := load.mustEnd(t, own, own)
		reached(t, load, own, own, end+100)
	}
	r.Heal(t, "us-east", "eu-west")
	for _, region := range []string{"us-east", "eu-west"} {
		r.AwaitFailover(t, time.Minute, region, region, "us-east", "eu-west")
	}
	apart.to = time.Now().Add(ackLossWindow)
	checkConverged(t, r, load)
	work.check(t, apart)
}

// A witness at a third site breaks the tie between two regions. While both reach it, neither is declared down despite a
// partition between them. When one fails, the other and the witness form a majority.
func TestSlowWitnessBreaksTie(t *testing.T) {
	t.Parallel()
	office := nodeConfigs(t, lab.Topology{Regions: []geo.Region{"office"}})[0]
	office.Regions = []geo.Region{"us-east", "eu-west"}
	office.Role, office.Witnesses, office.Logs = configs.RoleWitness, []geo.Region{"office"}, nil
	office.FillDefaults()
	writeConfig(t, office, "office").launch(t) // a new region waits for it too
	r, load, work := twoSites(t, func(c *configs.Config) {
		c.Witnesses = office.Witnesses
		c.Failover.HomeAfter = time.Second
		c.Gossip.Join = append(c.Gossip.Join, office.Listen.Gossip)
	})
	awaitJoined(t, r, "us-east", "eu-west")

	away := outageNow()
	r.Cut(t, "us-east", "eu-west", CutBlackHole)
	r.awaitState(t, "eu-west", "us-east", states.Suspect)
	for about, at := range map[string]string{"us-east": "eu-west", "eu-west": "us-east"} {
		if owners := r.owners(t, about, at, 2*configs.Defaults().Failover.DownAfter); !slices.Equal(owners, []geo.Region{geo.Region(about)}) {
			t.Errorf("the witness reaches both, but %s was served by %v", about, owners)
		}
	}
	r.Heal(t, "us-east", "eu-west")
	awaitJoined(t, r, "us-east", "eu-west")

	r.Kill(t, "us-east")
	took := r.AwaitFailover(t, 30*time.Second, "us-east", "eu-west", "eu-west")
	r.Launch(t, "us-east")
	home := r.AwaitFailover(t, time.Minute, "us-east", "us-east", "us-east", "eu-west")
	away.to = time.Now().Add(ackLossWindow)
	t.Logf("us-east was declared down %s after the kill, and failed back %s after the restart", took, home)
	checkConverged(t, r, load)
	work.check(t, away)
}
