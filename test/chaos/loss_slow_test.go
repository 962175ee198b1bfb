//go:build slow && load && linux

package chaos

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/testkit"
)

// TestSlowRegionFailureAtFullRate checks all failover guarantees together, with default timeouts. Each of three regions
// has group members and a client that publishes 2,000 messages per second through a gateway. A region is either killed,
// or disconnected from all regions, gateways and clients.
func TestSlowRegionFailureAtFullRate(t *testing.T) {
	t.Run("killed", func(t *testing.T) {
		lostAtFullRate(t, Options{}, (*Regions).Kill, (*Regions).Launch)
	})
	t.Run("vanished", func(t *testing.T) {
		network, hosts := newLAN(t), map[string]*host{}
		lostAtFullRate(t, Options{assignHost: func(c *configs.Config) program {
			h := network.host()
			h.configure(c)
			hosts[string(c.Region)] = h
			return h.start
		}},
			func(_ *Regions, _ testing.TB, region string) { hosts[region].disconnect() },
			func(_ *Regions, _ testing.TB, region string) { hosts[region].reconnect() })
	})
}

func lostAtFullRate(t *testing.T, o Options, lose, back func(*Regions, testing.TB, string)) {
	o.Configure = func(c *configs.Config) { c.Broker.OpenWait = configs.Defaults().Broker.OpenWait }
	r := StartRegions(t, o)
	awaitJoined(t, r, "us-east", "eu-west", "ap-south")
	l := boundedGroupWorkload(t, r, 30*time.Second, 500)
	l.members = 4
	l.startMembers(t, r)
	w := idleWorkload(t, r)
	clients := publishEverywhere(t, r, w.Histories, func(region string) string { return configuredGateway(t, r, region) })
	checkAckRate(t, clients)
	l.buildBacklog(t, "us-east", uint64(2*clients[0].pace))

	gone := time.Now()
	lose(r, t, "us-east")
	l.processingTime.Store(0)
	window := outage{from: gone.Add(-ackSyncDelay), to: time.Now()}
	elsewhere := clients[0].next(t)
	taken := l.awaitTakeover(t, "us-east", gone)
	if elsewhere > 5*time.Second || taken > maxTakeoverTime {
		t.Errorf("client failover took %s, want at most 5 s; group takeover took %s, want at most %s",
			elsewhere, taken, maxTakeoverTime)
	}
	testkit.Await(t, time.Minute, func(ctx context.Context) error { return l.idle(ctx, stream("us-east")) })
	done := time.Since(gone)
	back(r, t, "us-east")
	returned := time.Now()
	testkit.Await(t, 2*time.Minute, func(ctx context.Context) error { return l.checkFailedBack(ctx, l.regions...) })
	t.Logf("client failover after %s; group takeover after %s, backlog done after %s, failback %s after the return", elsewhere, taken, done, time.Since(returned))
	checkAckRate(t, clients)
	for _, c := range clients {
		c.stop()
	}
	if account := checkConverged(t, r, w); account.Ledger > 0 || account.Lost.Len() > 0 {
		t.Errorf("I1: %d acknowledged messages are only in a ledger, and %d were lost", account.Ledger, account.Lost.Len())
	}
	l.check(t, window)
}

// The median client failover takes at most 5 s, over twenty kills and twenty freezes, after which the region resumes as
// a zombie. Each region publishes 2,000 messages per second through gateways. Regions fail in turn, so each has been
// healthy for a while. TestSlowRegionFailureAtFullRate checks the individual messages.
func TestSlowClientFailoverLatency(t *testing.T) {
	parent := t // the processes must outlive the subtests
	r := StartRegions(t, Options{Configure: func(c *configs.Config) { c.Failover.HomeAfter = time.Second }})
	all := []string{"us-east", "eu-west", "ap-south"}
	awaitJoined(t, r, all...)
	clients := publishEverywhere(t, r, nil, func(region string) string { return startGateway(t, r, region) })
	took := map[string][]time.Duration{}
	for i := range 40 {
		how, lose, back := "killed", (*Regions).Kill, (*Regions).Launch
		if i%2 == 1 {
			how, lose, back = "silent", (*Regions).Stop, (*Regions).Continue
		}
		lost, failoverRegion := all[i%3], all[(i+1)%3]
		ok := t.Run(fmt.Sprintf("%s is %s, loss %d", lost, how, i+1), func(t *testing.T) {
			c := newGatewayClient(t, r, lost)
			c.until(t, lost)
			checkAckRate(t, clients[i%3:i%3+1])
			lose(r, t, lost)
			began := time.Now()
			for err := c.elsewhere(t.Context(), lost); err != nil; err = c.elsewhere(t.Context(), lost) {
				if time.Since(began) > time.Minute {
					t.Fatal(err)
				}
				after(t, 20*time.Millisecond)
			}
			took[how] = append(took[how], time.Since(began))
			r.AwaitFailover(t, 30*time.Second, lost, failoverRegion, failoverRegion, all[(i+2)%3])
			back(r, parent, lost)
			r.AwaitFailover(t, time.Minute, lost, lost, all...)
		})
		if !ok {
			return // the region is still down
		}
	}
	for _, c := range clients {
		c.stop()
	}
	verified(t, r)
	for how, each := range took {
		slices.Sort(each)
		t.Logf("where a region was %s its clients published elsewhere after %v at the median, %v to %v",
			how, each[len(each)/2], each[0], each[len(each)-1])
		if each[len(each)/2] > 5*time.Second {
			t.Errorf("the median is not within 5 s: %v", each)
		}
	}
}
