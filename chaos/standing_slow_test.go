//go:build slow

package chaos

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geotest"
)

// elsewhere publishes once, and fails unless another region than that one takes it.
func (c traveller) elsewhere(ctx context.Context, lost string) error {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	ack, err := c.js.Publish(ctx, "orders.x", []byte("on the way"), jetstream.WithRetryAttempts(0))
	if err == nil && ack.Stream == Log+"@"+lost {
		return fmt.Errorf("%s took it", ack.Stream)
	}
	return err
}

// The clients of a lost region publish again elsewhere within 5 s, at the median of
// twenty losses by kill -9, and of twenty by silence, after which the region wakes as a zombie.
// Meanwhile 2,000 messages a second are published in each region, through gateways.
// The regions are lost in turn, so that each has been well for a while before. What becomes
// of each message is shown by TestSlowARegionIsLostAtFullRate.
func TestSlowClientsOfALostRegionPublishElsewhere(t *testing.T) {
	whole := t // regions live as long as it
	r := StartRegions(t, Options{Configure: func(c *configs.Config) { c.Failover.HomeAfter = time.Second }})
	all := []string{"us-east", "eu-west", "ap-south"}
	joined(t, r, all...)
	clients := publishEverywhere(t, r, nil, func(region string) string { return startGateway(t, r, region) })
	took := map[string][]time.Duration{}
	for i := range 40 {
		how, lose, back := "killed", (*Regions).Kill, (*Regions).Launch
		if i%2 == 1 {
			how, lose, back = "silent", (*Regions).Stop, (*Regions).Continue
		}
		lost, standIn := all[i%3], all[(i+1)%3]
		ok := t.Run(fmt.Sprintf("%s is %s, loss %d", lost, how, i+1), func(t *testing.T) {
			c := behindAGateway(t, r, lost)
			c.until(t, lost)
			keepUp(t, clients[i%3:i%3+1])
			lose(r, t, lost)
			began := time.Now()
			for err := c.elsewhere(t.Context(), lost); err != nil; err = c.elsewhere(t.Context(), lost) {
				if time.Since(began) > time.Minute {
					t.Fatal(err)
				}
				after(t, 20*time.Millisecond)
			}
			took[how] = append(took[how], time.Since(began))
			r.AwaitStanding(t, 30*time.Second, lost, standIn, standIn, all[(i+2)%3])
			back(r, whole, lost)
			r.AwaitStanding(t, time.Minute, lost, lost, all...)
		})
		if !ok {
			return // the region is still lost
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

// Two sites without a witness: nobody decides anything but a person, who has to be sure
// that the other site is stopped.
func TestSlowTwoSitesWaitForAPerson(t *testing.T) {
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: func(c *configs.Config) { c.Failover.HomeAfter = time.Second }})
	joined(t, r, "us-east", "eu-west")
	admin := r.site(t, "eu-west").Admin
	if out, code := geotest.Run(t, "failover", "--from", "us-east", "--admin", admin, "--yes"); code != 5 {
		t.Errorf("a region that answers is given up with exit code %d:\n%s", code, out)
	}
	r.Kill(t, "us-east")
	after(t, 15*time.Second)
	if s, err := r.Standing(t.Context(), "eu-west", "us-east"); err != nil || s.StandIn != "us-east" {
		t.Errorf("nobody was asked, and %s, %v", s, err)
	}
	if out, code := geotest.Run(t, "failover", "--from", "us-east", "--admin", admin, "--yes"); code != 5 || !strings.Contains(out, "--stopped") {
		t.Errorf("nobody is asked whether it is stopped: exit code %d\n%s", code, out)
	}
	out, code := geotest.Run(t, "failover", "--from", "us-east", "--stopped", "--admin", admin, "--yes")
	if t.Log(out); code != 0 {
		t.Errorf("exit code %d", code)
	}
	r.AwaitStanding(t, 10*time.Second, "us-east", "eu-west", "eu-west")
	r.Launch(t, "us-east")
	r.AwaitStanding(t, time.Minute, "us-east", "us-east", "us-east", "eu-west")
}
