package groups

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit"
)

type unreachable struct{}

func (unreachable) Ask(context.Context, geo.Region, []byte) ([]byte, error) {
	return nil, errors.New("no responders")
}

// silentFrom reports us-east as unreachable from a given time on.
type silentFrom struct {
	healthyRegions
	at time.Time
}

func (r silentFrom) Silent() []geo.Region {
	if time.Now().Before(r.at) {
		return nil
	}
	return []geo.Region{"us-east"}
}

func TestFailedRequestDoesNotProveThatAReplicaIsCurrent(t *testing.T) {
	for name, c := range map[string]struct {
		origin      geo.Region
		silentAfter time.Duration
		want        error
	}{
		"the origin is up":               {"us-east", time.Hour, api.ErrNotReady},
		"the origin is unreachable":      {"us-east", 0, nil},
		"the origin becomes unreachable": {"us-east", time.Second, nil},
		"the origin was removed":         {"tokyo", time.Hour, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				orders := Operations{Coordinator: New(Deps{
					Shared: &service.Shared{
						Config:   &configs.Config{Region: "eu-west"},
						Settings: testkit.FixedSettings{Config: &configs.Config{Regions: []geo.Region{"us-east", "eu-west"}}},
					},
					Regions: silentFrom{at: time.Now().Add(c.silentAfter)},
				})}
				log := &logs.Log{ID: geo.CommitLog{Log: "ORDERS", Origin: c.origin}, Region: "eu-west", Querier: unreachable{}}
				if err := orders.awaitReplica(t.Context(), log); !errors.Is(err, c.want) {
					t.Errorf("got %v, want %v", err, c.want)
				}
			})
		})
	}
}
