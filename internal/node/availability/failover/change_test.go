package failover

import (
	"errors"
	"strings"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
)

// fixedSettings implements Settings for a configuration that does not change.
type fixedSettings struct{ cfg *configs.Config }

func (s fixedSettings) Current() *configs.Config                { return s.cfg }
func (s fixedSettings) Running() *configs.Config                { return s.cfg }
func (s fixedSettings) Now() (*configs.Config, <-chan struct{}) { return s.cfg, nil }
func (fixedSettings) ApplyMembership()                          {}
func (fixedSettings) InEffect() bool                            { return true }

// A node that applied a removal in its first second would never read the removed region's votes.
func TestRemovalWaitsForTheVoter(t *testing.T) {
	file := &configs.Config{Region: "us-east", Regions: []geo.Region{"us-east", "eu-west"}, Data: t.TempDir()}
	registry, err := OpenRegistry(file)
	if err != nil {
		t.Fatal(err)
	}
	removal := states.Membership{Region: "eu-west", Number: 1, Gone: true, By: "eu-west"}
	if err := registry.Add(removal); err != nil {
		t.Fatal(err)
	}
	ctrl := &Controller{
		Deps: Deps{
			Shared:   &service.Shared{Config: file, Role: logs.StandaloneRole{}},
			Settings: fixedSettings{file}, Registry: registry, Workers: fakeWorkers{},
		},
		deciders: map[geo.Region]*decider{},
	}
	if ctrl.mayRemove(t.Context()) {
		t.Error("a node removes a region before it has begun to vote")
	}
	ctrl.Role = logs.ClusterRole{}
	if ctrl.mayRemove(t.Context()) {
		t.Error("a node removes a region before the voter of its own region has")
	}
	if err := registry.Read("us-east", MembershipRecord{Membership: removal, Applied: true}); err != nil {
		t.Fatal(err)
	}
	if !ctrl.mayRemove(t.Context()) {
		t.Error("the node waits although the voter of its region has applied the removal")
	}
}

// The region may be down or excluded, so that no other node has checked its name.
func TestUnknownRegionErrorListsRegions(t *testing.T) {
	ctrl := &Controller{Deps: Deps{
		Shared:   &service.Shared{},
		Settings: fixedSettings{&configs.Config{Regions: []geo.Region{"us-east", "eu-west"}}},
	}}
	err := ctrl.checkRegions("us-east", "us-eest")
	if !errors.Is(err, api.ErrBadRequest) || !strings.HasSuffix(err.Error(), "no region us-eest in this deployment; its regions are us-east, eu-west") {
		t.Errorf("%v", err)
	}
	if err := ctrl.checkRegions("us-east", "eu-west"); err != nil {
		t.Errorf("%v", err)
	}
}
