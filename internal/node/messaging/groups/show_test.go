package groups

import (
	"strings"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/node/messaging/groups/deadletters"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit"
)

// us-east is back and has members, but eu-west is still assigned its log.
func TestGroupAwaitingFailbackIsReported(t *testing.T) {
	const want = "group BILLING is stalled on ORDERS@us-east: it is assigned to eu-west, but its members are in us-east; " +
		"it fails back when us-east has caught up and been healthy for at least failover.home_after, or now with: geomq failback us-east"
	for _, c := range []struct {
		name, members string
		turn          geo.Region
		left          uint64
		state         states.State
		still         bool
	}{
		{"members are in us-east only", "us-east", "eu-west", 5, states.Returning, true},
		{"no backlog", "us-east", "eu-west", 0, states.Returning, false},
		{"the failover region has members", "eu-west us-east", "eu-west", 5, states.Returning, false},
		{"a third region has members", "ap-south us-east", "eu-west", 5, states.Returning, false},
		{"assigned to a third region", "us-east", "ap-south", 5, states.Returning, false},
		{"us-east is down", "us-east", "eu-west", 5, states.Down, false},
	} {
		s := Share{PositionKey: PositionKey{Group: "BILLING", Part: "ORDERS@us-east"}, Backlog: Backlog{Lag: c.left}}
		s.Progress = group.Progress{Turn: group.Turn{Region: c.turn}}
		for m := range strings.FieldsSeq(c.members) {
			s.Members = append(s.Members, geo.Region(m))
		}
		table := states.Table{"us-east": {Region: "us-east", State: c.state, StandIn: "eu-west"}}
		if got := awaitingFailback("eu-west", s, table); got != map[bool]string{true: want}[c.still] {
			t.Errorf("%s: %q", c.name, got)
		}
	}
}

type healthyRegions struct{}

func (healthyRegions) States() (states.Table, <-chan struct{}) { return nil, nil }
func (healthyRegions) Silent() []geo.Region                    { return nil }

func TestPartsOfRemovedRegionsAreNotShown(t *testing.T) {
	for scope, parts := range map[group.Scope][]group.Part{
		group.Once:       {"ORDERS@us-east", "ORDERS@tokyo"},
		group.Everywhere: {"ORDERS@us-east/us-east", "ORDERS@tokyo/us-east", "ORDERS@us-east/tokyo"},
	} {
		coord := New(Deps{
			Shared: &service.Shared{
				Config:   &configs.Config{Region: "us-east"},
				Settings: testkit.FixedSettings{Config: &configs.Config{Regions: []geo.Region{"us-east"}}},
			},
			Dead: &deadletters.Store{}, Positions: NewPositions("us-east"), Regions: healthyRegions{}, Workers: noLogs{},
		})
		for _, part := range parts {
			backlog := Backlog{}
			if strings.Contains(string(part), "tokyo") {
				backlog.Stuck = "blocked"
			}
			coord.Positions.Report(PositionKey{Group: "BILLING", Part: part}, group.Progress{Turn: group.Turn{Region: "us-east"}}, false, backlog)
		}
		if got := coord.describe(t.Context(), &group.Definition{Name: "BILLING", Scope: scope}).Parts; len(got) != 1 || got[0].Stuck != "" {
			t.Errorf("scope %s: got %+v, want only %s", scope, got, parts[0])
		}
	}
}

func TestMembersOfRemovedRegionsAreNotShown(t *testing.T) {
	table := NewPositions("tokyo") // makes the noted members those of a removed region
	table.Report(PositionKey{Group: "BILLING", Part: "ORDERS@us-east"}, group.Progress{}, true, Backlog{})
	coord := New(Deps{
		Shared: &service.Shared{
			Config:   &configs.Config{Region: "us-east"},
			Settings: testkit.FixedSettings{Config: &configs.Config{Regions: []geo.Region{"us-east"}}},
		},
		Dead: &deadletters.Store{}, Positions: table, Regions: healthyRegions{}, Workers: noLogs{},
	})
	if got := coord.describe(t.Context(), &group.Definition{Name: "BILLING"}).Parts; len(got) != 1 || len(got[0].Members) > 0 {
		t.Errorf("got %+v, want one part without members", got)
	}
}

type noLogs struct{ Workers }

func (noLogs) Logs() []*logs.Log { return nil }

func (noLogs) Find(geo.CommitLog) *logs.Log { return nil }
