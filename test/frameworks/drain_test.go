package frameworks

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// The programs of this test acknowledge each message after 3 s, or every fifth with the ack policy all. Those whose names
// end with "local" have also declared a stream of their own, once.
func TestDrainRepeatsNothingAndHidesNoReconnect(t *testing.T) {
	const ackWait = 10 * time.Second
	needInstalled(t)
	d := deploy(t, 1, nil)
	r := &failoverRun{deployment: d, stalled: map[*application]bool{}}
	for client, start := range map[string]func(*application, string){"jnats": java, "js": javaScript, "py": python} {
		for _, scenario := range []string{"explicit", "all", "local"} {
			r.apps = append(r.apps, d.startApplication(program{name: client + "-" + scenario, start: start}))
		}
	}
	east := d.connect(t, "east")
	west := d.connect(t, "west")
	var bodies []string
	publishFive := func() {
		for range 5 {
			body := fmt.Sprint(len(bodies))
			_, err := west.Request(orders, []byte(body), testkit.RequestTimeout)
			must.NoError(t, err)
			bodies = append(bodies, body)
			time.Sleep(100 * time.Millisecond)
		}
	}
	publishFor := func(duration time.Duration) {
		for began := time.Now(); time.Since(began) < duration; {
			publishFive()
		}
	}
	// operate publishes while a command moves the clients to a region, and until lost acknowledgements would have shown.
	operate := func(region string, args ...string) {
		command := d.command(t.Context(), args...)
		must.NoError(t, command.Start())
		testkit.Await(t, failbackTimeout, func(context.Context) error {
			publishFive()
			return checkRegion(east, region)
		})
		publishFor(settleTime)
		recent := bodies[len(bodies)-1]
		publishFor(ackWait)
		must.NoError(t, command.Wait())
		for _, app := range r.apps {
			switch {
			case len(app.deliveries()[recent]) > 0:
			case app.name == "jnats-local": // after a reconnect, it pulls again only when it has missed heartbeats
			default:
				t.Errorf("in %s, %s has stalled\n%s", region, app.name, app.recentLog())
			}
		}
		r.awaitAll(bodies)
		for _, app := range r.apps {
			for body, deliveries := range app.deliveries() {
				if len(deliveries) > 1 {
					t.Errorf("in %s, %s has received message %s again", region, app.name, body)
					break
				}
			}
		}
	}
	publishFive()
	r.awaitAll(bodies)
	publishFor(settleTime)
	for _, app := range r.apps {
		app.takeReconnects() // its first attempt to connect may have timed out
	}

	operate("west", "region", "drain", "east", "--yes")
	for _, app := range r.apps {
		if n := app.takeReconnects(); (n > 0) != strings.HasSuffix(app.name, "local") {
			t.Errorf("%s has reconnected %d times in the drain", app.name, n)
		}
	}
	// Only py-local has a push consumer, which it has not looked up on its new connection.
	operate("east", "failback", "east", "--yes")
	for _, app := range r.apps {
		if n := app.takeReconnects(); (n > 0) != (app.name == "py-local") {
			t.Errorf("%s has reconnected %d times in the failback", app.name, n)
		}
	}
}
