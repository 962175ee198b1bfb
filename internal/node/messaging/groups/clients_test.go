package groups

import (
	"slices"
	"testing"

	"geomq/geo"
	"geomq/geo/group"
)

func TestPushConsumerCreatedInTwoRegionsServesBoth(t *testing.T) {
	apps := New(Deps{Positions: NewPositions("us-east")}).Applications
	create := func(region geo.Region, life uint64) *group.Definition {
		g := &group.Definition{Name: "billing", Region: region, Life: life, Revision: life, Client: &group.Client{}}
		apps.noteClient(g)
		return g
	}
	create("ap-south", 1) // a previous incarnation
	west := create("eu-west", 2)
	east := create("us-east", 2)
	if got := apps.Clients(east); !slices.Equal(got, []*group.Client{east.Client, west.Client}) {
		t.Errorf("got %v, want the settings of us-east and eu-west", got)
	}
	apps.forgetClients([]string{"billing"})
	if got := apps.Clients(east); len(got) != 1 {
		t.Errorf("got %v after the group has expired", got)
	}
}
