package states

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/geo"
)

func TestRegionWithoutDecisionIsUp(t *testing.T) {
	table := Table{"us-east": {Region: "us-east", State: Down, Term: 3, StandIn: "eu-west"}}
	if s := table.Of("us-east"); s.StandIn != "eu-west" || s.State != Down {
		t.Errorf("us-east: %+v", s)
	}
	for _, none := range []Table{table, nil} {
		if s := none.Of("eu-west"); s.StandIn != "eu-west" || s.State != Up {
			t.Errorf("eu-west: %+v", s)
		}
	}
}

// TestReturningRegionReportsProgress expects the progress to replace the reason for the failover.
func TestReturningRegionReportsProgress(t *testing.T) {
	m := New(Config{Self: "eu-west", Regions: []geo.Region{"us-east", "eu-west", "ap-south"}}, 0)
	m.Step(time.Second, Decided{Decision{Region: "us-east", State: Down, Term: 1, StandIn: "eu-west", Reason: "a majority cannot reach it"}})
	for _, c := range []struct {
		behind []geo.Region
		want   string
	}{
		{[]geo.Region{"eu-west", "ap-south"}, "it is back, and is still catching up with eu-west, ap-south"},
		{nil, "it is back, and has caught up"},
	} {
		m.Step(time.Second, Reported{From: "us-east", Sight: HealthReport{Returning: true, Behind: c.behind}})
		if s := m.Table().Of("us-east"); s.State != Returning || s.Reason != c.want {
			t.Errorf("%s", s)
		}
	}
}

func TestStallDiscardsFailoverReason(t *testing.T) {
	m := New(Config{Self: "eu-west", Regions: []geo.Region{"us-east", "eu-west", "ap-south"}}, 0)
	for _, region := range []geo.Region{"us-east", "eu-west", "ap-south"} {
		m.Step(time.Second, Decided{Decision{Region: region, State: Up, Term: 1, StandIn: region}})
	}
	now := time.Second
	for ; now < 30*time.Second; now += 500 * time.Millisecond {
		m.Step(now, Reported{From: "ap-south", Sight: HealthReport{Silent: []geo.Region{"us-east"}}})
		m.Step(now, Tick{Own: Own{Serves: true}})
	}
	if _, err := m.Win("us-east", 2); err != nil {
		t.Fatalf("us-east is lost: %v", err)
	}
	m.Step(now+30*time.Second, Tick{Own: Own{Serves: true}})
	if s, err := m.Win("us-east", 2); !errors.Is(err, ErrObsolete) {
		t.Errorf("decided from stale observations: %s", s)
	}
}

// TestUnseenVotersAreUnsureDuringGrace expects them to count as unreachable only afterwards.
func TestUnseenVotersAreUnsureDuringGrace(t *testing.T) {
	m := New(Config{Self: "eu-west", Regions: []geo.Region{"us-east", "eu-west", "ap-south"}}, 0)
	m.Step(time.Second, Reported{From: "us-east"})
	if unsure, silent := m.Unseen(), m.Silent(); !slices.Equal(unsure, []geo.Region{"ap-south"}) || len(silent) > 0 {
		t.Errorf("after a second it is unsure about %v, and finds %v silent", unsure, silent)
	}
	for at := time.Second; at <= 20*time.Second; at += time.Second {
		m.Step(at, Reported{From: "us-east"})
	}
	if unsure, silent := m.Unseen(), m.Silent(); len(unsure) > 0 || !slices.Equal(silent, []geo.Region{"ap-south"}) {
		t.Errorf("later it is unsure about %v, and finds %v silent", unsure, silent)
	}
}

// TestFailbackWaitsForReplication expects failback to wait for lagging replication in either direction, unless it is
// paused.
func TestFailbackWaitsForReplication(t *testing.T) {
	for name, c := range map[string]struct {
		own, south []geo.Region // regions whose logs lag there
		paused     bool
		path       string
	}{
		"nothing is missing":                   {},
		"others have yet to get its entries":   {south: []geo.Region{"us-east"}, path: "us-east:ap-south"},
		"their replication is paused":          {south: []geo.Region{"us-east"}, paused: true},
		"it has yet to get others' entries":    {own: []geo.Region{"ap-south"}, path: "ap-south:us-east"},
		"its own replication is paused":        {own: []geo.Region{"ap-south"}, paused: true},
		"it lags behind an unreachable region": {own: []geo.Region{"eu-west"}},
	} {
		m := New(Config{Self: "us-east", Regions: []geo.Region{"us-east", "eu-west", "ap-south"}}, 0)
		m.Step(time.Second, Decided{Decision{Region: "us-east", State: Down, Term: 1, StandIn: "eu-west"}})
		own, south := Own{Serves: true, Behind: c.own}, HealthReport{Behind: c.south}
		if c.paused {
			own.Paused, south.Paused = c.own, c.south
		}
		var failsBack bool
		for now := time.Second; now < time.Minute; now += 500 * time.Millisecond {
			for _, a := range append(m.Step(now, Reported{From: "ap-south", Sight: south}), m.Step(now, Tick{Own: own})...) {
				claim, ok := a.(Claim)
				failsBack = failsBack || ok && claim.Region == "us-east"
			}
		}
		if unfit := m.FailbackBlocker(false); failsBack != (c.path == "") || (unfit == "") != failsBack || !strings.HasSuffix(unfit, c.path) {
			t.Errorf("%s: failback %v, blocker %q", name, failsBack, unfit)
		}
	}
}

func TestFailbackBlockerOfClosedLogsNamesTheNextStep(t *testing.T) {
	m := New(Config{Self: "us-east", Regions: []geo.Region{"us-east", "eu-west", "ap-south"}}, 0)
	m.Step(time.Second, Tick{Own: Own{Serves: false}})
	if blocker := m.FailbackBlocker(false); !strings.Contains(blocker, "not open; run geomq status") {
		t.Errorf("blocker %q", blocker)
	}
}

// TestStepIsLinearInRegions matters because a node takes a step for each report of each region. It counts allocations,
// since each poll of the voters allocates a list.
func TestStepIsLinearInRegions(t *testing.T) {
	const regions = 64
	cfg := Config{Self: "region-0"}
	for i := range regions {
		cfg.Regions = append(cfg.Regions, geo.Region(fmt.Sprint("region-", i)))
	}
	m := New(cfg, 0)
	for _, region := range cfg.Regions {
		m.Step(0, Decided{Decision{Region: region, State: Up, StandIn: region}})
	}
	if lists := testing.AllocsPerRun(10, func() { m.Step(0, Tick{Own{Serves: true}}) }); lists > 2*regions {
		t.Errorf("a step with %d regions makes %.0f allocations", regions, lists)
	}
}
