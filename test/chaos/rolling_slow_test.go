//go:build slow

package chaos

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/configs"
	"geomq/internal/testkit"
)

// The brokers of a region are drained and restarted one at a time, while a plain client publishes 2,000 messages per
// second through a gateway. A message that is in flight when the connection moves may fail, but its retry must succeed.
func TestSlowRollingRestartUnderLoad(t *testing.T) {
	r := cluster(t, configs.FlushAsync, false)
	publishing, stop := context.WithCancel(t.Context())
	defer stop()
	began := time.Now()
	load := publishTo(publishing, t, 2000, "orders.rolling", "nats://"+gatewayTo(t, r, "us-east"))
	for _, name := range r.Nodes("us-east") {
		out, code := testkit.Run(t, "broker", "drain", name, "--yes", "--admin", r.admin("us-east"))
		if code != 0 || !strings.Contains(out, "may be stopped") {
			t.Fatalf("draining %s: exit code %d\n%s", name, code, out)
		}
		if master := r.Master(t, "us-east"); master == name {
			t.Errorf("%s is drained and still the master", name)
		}
		r.site(t, name).up = false
		r.site(t, name).process.Interrupt()
		r.Restart(t, name)
	}
	stop()
	rate := float64(load.sent.Load()) / time.Since(began).Seconds()
	load.group.Wait()
	t.Logf("%d publishes, %.0f a second, %d needed a second try", load.sent.Load(), rate, load.retried.Load())
	if n := load.failed.Load(); n > 0 {
		t.Errorf("%d publishes failed twice, the last with: %v", n, load.last.Load())
	}
	if rate < 1900 {
		t.Errorf("only %.0f messages a second were published", rate)
	}
	// Three connections were moved, each with a few milliseconds of messages in flight.
	if again, few := load.retried.Load(), load.sent.Load()/100; again > few {
		t.Errorf("%d publishes needed a second try, more than %d", again, few)
	}
}

func TestSlowBrokerDrainWarnsWhileAnotherBrokerIsDown(t *testing.T) {
	r := cluster(t, configs.FlushAsync, false)
	nodes := r.Nodes("us-east")
	awaitDrain := func(wantWarning bool, flag string) {
		t.Helper()
		testkit.Await(t, time.Minute, func(context.Context) error { // until the other brokers are ready
			out, code := testkit.Run(t, "broker", "drain", nodes[0], flag, "--admin", r.admin("us-east"))
			if code != 0 || strings.Contains(out, "quorum") != wantWarning {
				return fmt.Errorf("drain %s: exit code %d\n%s", flag, code, out)
			}
			return nil
		})
	}
	awaitDrain(false, "--dry-run")
	r.site(t, nodes[2]).up = false
	r.site(t, nodes[2]).process.Interrupt()
	awaitDrain(true, "--dry-run")
	awaitDrain(true, "--yes")
}

// gatewayTo starts a gateway to a region's brokers and returns its address.
func gatewayTo(t *testing.T, r *Regions, region string) string {
	t.Helper()
	var brokers []*site
	for _, name := range r.Nodes(region) {
		brokers = append(brokers, r.site(t, name))
	}
	return gatewayOf(t, region, brokers...)
}

// gatewayOf starts a standalone gateway for the given brokers, and returns its address once it accepts clients.
func gatewayOf(t testing.TB, region string, brokers ...*site) string {
	t.Helper()
	address := testkit.FreePort(t)
	args := []string{"gateway", "--region", region, "--listen", address, "--admin", testkit.FreePort(t)}
	for _, s := range brokers {
		args = append(args, "--backend", fmt.Sprintf("%s=%s,admin=%s,name=%s", region, s.NATS, s.Admin, s.Name))
	}
	testkit.Start(t, args...)
	testkit.Await(t, 20*time.Second, func(context.Context) error {
		nc, err := nats.Connect("nats://" + address)
		if err == nil {
			nc.Close()
		}
		return err
	})
	return address
}
