package service

import (
	"errors"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

// removed is a Membership from which one region was removed.
type removed struct {
	Membership
	region geo.Region
}

func (m removed) Of(region geo.Region) states.Membership {
	return states.Membership{Region: region, Gone: region == m.region}
}

type slaveRole struct{ logs.StandaloneRole }

func (slaveRole) CheckLeader() error { return api.ErrElsewhere }

func TestOnlyTheLeaderOfAMemberMayDefine(t *testing.T) {
	for name, c := range map[string]struct {
		removed geo.Region
		role    logs.Role
		want    error
	}{
		"leader":                     {"eu-west", logs.StandaloneRole{}, nil},
		"slave":                      {"eu-west", slaveRole{}, api.ErrElsewhere},
		"leader of a removed region": {"us-east", logs.StandaloneRole{}, api.ErrRefused},
		"slave of a removed region":  {"us-east", slaveRole{}, api.ErrRefused},
	} {
		s := Shared{Config: &configs.Config{Region: "us-east"}, Membership: removed{region: c.removed}, Role: c.role}
		if err := s.CheckMayDefine(); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
