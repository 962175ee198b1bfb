package virtual

import (
	"testing"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/users"
)

// twoTeams is a Broker whose teams both read ORDERS. The group billing belongs to shop.
type twoTeams struct{ Broker }

func (twoTeams) Teams() []Caller {
	logs := []geo.LogName{"ORDERS"}
	return []Caller{
		{Inbox: "geomq.to.shop.", Team: &users.Team{Name: "shop", Read: logs, Groups: []string{"billing"}}},
		{Inbox: "geomq.to.audit.", Team: &users.Team{Name: "audit", Read: logs}},
	}
}

func TestTeamPullsOnlyFromItsOwnGroups(t *testing.T) {
	rl := &relay{broker: twoTeams{}}
	stored := rl.broker.Teams()[0].stored("worker")
	for _, g := range []*group.Definition{
		{Name: "billing"},
		{Name: group.EphemeralName("ORDERS", stored), Client: &group.Client{Stream: "ORDERS", Consumer: stored}},
	} {
		for inbox, want := range map[string]bool{"a": true, "geomq.to.shop.a": true, "geomq.to.audit.a": false, "geomq.to.removed.a": false} {
			if got := rl.mayPull(inbox, g, "ORDERS"); got != want {
				t.Errorf("%s may pull from %s: %t, want %t", inbox, g.Name, got, want)
			}
		}
		if rl.mayPull("geomq.to.shop.a", g, "PAYMENTS") {
			t.Errorf("shop may pull from %s on a log that it may not read", g.Name)
		}
	}
}
