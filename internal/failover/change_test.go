package failover

import (
	"errors"
	"strings"
	"testing"
	"time"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/geo/states"
	"geomq/internal/logs"
)

// Other regions may wait for this node's restart, unless its region made the change and restarts last.
func TestPendingRestartBlocksOtherRegions(t *testing.T) {
	for _, c := range []struct {
		self, by geo.Region
		want     bool
	}{{"eu-west", "tokyo", true}, {"eu-west", "eu-west", false}, {"tokyo", "eu-west", false}} {
		file := configs.Defaults()
		file.Region, file.Regions, file.Data = c.self, []geo.Region{"us-east", "eu-west", "tokyo"}, t.TempDir()
		file.FillDefaults()
		p, err := OpenRegistry(&file)
		if err != nil {
			t.Fatal(err)
		}
		o := (&Controller{Deps: Deps{Config: p.StartupConfig(), Registry: p}}).Commands()
		if o.blocksRestarts() {
			t.Errorf("%s must restart without a change", c.self)
		}
		if err := p.Add(states.Membership{Region: "tokyo", Number: 1, Gone: true, By: c.by, Since: time.Unix(1, 0)}); err != nil {
			t.Fatal(err)
		}
		if got := o.blocksRestarts(); got != c.want {
			t.Errorf("%s, after a change by %s: %v", c.self, c.by, got)
		}
		known, _ := p.Now()
		if o.ctrl.Config = p.Config(known); o.blocksRestarts() {
			t.Errorf("%s must restart although it has applied the change", c.self)
		}
	}
}

// A node that applied a removal in its first second would never read the removed region's votes.
func TestVotersAreUnsettledUntilNodeVotes(t *testing.T) {
	ctrl := &Controller{
		Deps:     Deps{Config: &configs.Config{Region: "us-east"}, Lead: logs.StandaloneRole{}, Workers: fakeWorkers{}},
		deciders: map[geo.Region]*decider{"eu-west": {}},
	}
	if ctrl.votersSettled(t.Context()) {
		t.Error("the voters are reported as settled")
	}
	ctrl.Config.Broker.Brokers = 3
	if !ctrl.votersSettled(t.Context()) {
		t.Error("the node waits although another node votes for its region")
	}
}

// The region may be down or excluded, so that no other node has checked its name.
func TestUnknownRegionErrorListsRegions(t *testing.T) {
	o := (&Controller{Deps: Deps{Config: &configs.Config{Regions: []geo.Region{"us-east", "eu-west"}}}}).Commands()
	err := o.check("us-east", "us-eest")
	if !errors.Is(err, admin.ErrBadRequest) || !strings.HasSuffix(err.Error(), "no region us-eest in this deployment; its regions are us-east, eu-west") {
		t.Errorf("%v", err)
	}
	if err := o.check("us-east", "eu-west"); err != nil {
		t.Errorf("%v", err)
	}
}

func TestNodesOfARegionRestartInTurn(t *testing.T) {
	cfg := &configs.Config{Node: "b", Broker: configs.Broker{Nodes: []string{"a", "b"}}}
	changes := states.Memberships{"tokyo": {Region: "tokyo", Number: 2}, "lima": {Region: "lima", Number: 1}}
	const waited = 2 * restartSpacing
	for name, c := range map[string]struct {
		running time.Duration // of node a
		changes uint64
		want    bool
	}{
		"a has not restarted":                            {time.Hour, 2, false},
		"a has just restarted":                           {time.Second, 3, false},
		"a has restarted":                                {waited - time.Second, 3, true},
		"a restarted before b learned of the change":     {waited + time.Second, 3, true},
		"a runs an older version, and has restarted":     {waited - time.Second, 0, true},
		"a runs an older version, and has not restarted": {time.Hour, 0, false},
	} {
		nodes := []gossip.Node{{Name: "a", Started: time.Now().Add(-c.running), Changes: c.changes}, {Name: "b"}}
		if got := firstOfRegion(cfg, nodes, changes, waited); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
