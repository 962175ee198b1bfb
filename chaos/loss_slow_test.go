//go:build slow && linux

package chaos

import (
	"context"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geotest"
)

// TestSlowARegionIsLostAtFullRate is all that is promised of a lost region at once, with
// default timers: three regions, in each of them a client that publishes 2,000 messages a
// second through a gateway, and members of a group. One region's process is killed;
// another one lives on, but vanishes from everybody: regions, gateways and clients.
func TestSlowARegionIsLostAtFullRate(t *testing.T) {
	t.Run("killed", func(t *testing.T) {
		lostAtFullRate(t, Options{}, (*Regions).Kill, (*Regions).Launch)
	})
	t.Run("vanished", func(t *testing.T) {
		network, hosts := newLAN(t), map[string]*host{}
		lostAtFullRate(t, Options{settle: func(c *configs.Config) program {
			h := network.host()
			h.settle(c)
			hosts[string(c.Region)] = h
			return h.start
		}},
			func(_ *Regions, _ testing.TB, region string) { hosts[region].vanish() },
			func(_ *Regions, _ testing.TB, region string) { hosts[region].appear() })
	})
}

func lostAtFullRate(t *testing.T, o Options, lose, back func(*Regions, testing.TB, string)) {
	o.Configure = func(c *configs.Config) { c.Broker.OpenWait = configs.Defaults().Broker.OpenWait }
	r := StartRegions(t, o)
	joined(t, r, "us-east", "eu-west", "ap-south")
	l := boundedLabour(t, r, 30*time.Second, 500)
	l.hands = 4
	l.hire(t, r)
	w := idleWorkload(t, r)
	clients := publishEverywhere(t, r, w.Histories, func(region string) string { return configuredGateway(t, r, region) })
	keepUp(t, clients)
	l.fallBehind(t, "us-east", uint64(2*clients[0].pace))

	gone := time.Now()
	lose(r, t, "us-east")
	l.takes.Store(0)
	may := spell{from: gone.Add(-known), to: time.Now()}
	elsewhere := clients[0].next(t)
	taken := l.taken(t, "us-east", gone)
	if elsewhere > 5*time.Second || taken > takenWithin {
		t.Errorf("clients published elsewhere after %s, 5 s are allowed; the work was taken over after %s, %s are allowed", elsewhere, taken, takenWithin)
	}
	geotest.Await(t, time.Minute, func(ctx context.Context) error { return l.idle(ctx, stream("us-east")) })
	done := time.Since(gone)
	back(r, t, "us-east")
	returned := time.Now()
	geotest.Await(t, 2*time.Minute, func(ctx context.Context) error { return l.atHome(ctx, l.regions...) })
	t.Logf("clients published elsewhere after %s; the work was taken over after %s, done after %s, and home %s after the return", elsewhere, taken, done, time.Since(returned))
	keepUp(t, clients)
	for _, c := range clients {
		c.stop()
	}
	if account := settled(t, r, w); account.Ledger > 0 || account.Nowhere.Len() > 0 {
		t.Errorf("of what was acknowledged %d entries are in a ledger only, and %d nowhere", account.Ledger, account.Nowhere.Len())
	}
	l.judge(t, may)
}
