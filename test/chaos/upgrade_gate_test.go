//go:build slow && upgrade

package chaos

import (
	"context"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

func TestSlowUpgradeOfCluster(t *testing.T) { upgradeRegions(t, 3) }

// The regions confirm each other's messages at every stage, although only this version syncs by default.
func TestSlowUpgradeOfConfirmedLog(t *testing.T) {
	r := StartRegions(t, Options{
		Regions: []string{"us-east", "eu-west"}, run: programOf(testkit.Released(t, testkit.PreviousRelease)),
		Configure: func(c *configs.Config) { c.Logs[0].Confirm = configs.Confirm{Regions: 1} },
	})
	publishEverywhere := func(id string) {
		for i, s := range r.sites {
			js := connect(t, s.Region)
			var ack *jetstream.PubAck
			testkit.Await(t, convergeTimeout, func(ctx context.Context) (err error) {
				ack, err = js.Publish(ctx, "orders.created", []byte(id), jetstream.WithMsgID(s.Name+id))
				return err
			})
			replica := must.Get(connect(t, r.sites[1-i].Region).Stream(t.Context(), ack.Stream))(t)
			if last := replica.CachedInfo().State.LastSeq; last < ack.Sequence {
				t.Errorf("%s: offset %d of %s was acknowledged, but its replica ends at %d", id, ack.Sequence, ack.Stream, last)
			}
		}
	}
	publishEverywhere("before")
	for _, s := range r.sites {
		r.startRegion(t, r.stopRegion(s.region, testkit.Binary(t)))
		publishEverywhere(fmt.Sprint("after the upgrade of ", s.Name))
	}
}
