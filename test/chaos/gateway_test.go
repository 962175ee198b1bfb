package chaos

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
)

// A plain client behind a gateway with one seed node fails over when its region is killed, and fails back when the
// region returns.
func TestGatewayClientFailsOverAndBack(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}})
	c := newGatewayClient(t, r, "us-east")
	c.until(t, "us-east")
	r.Kill(t, "us-east")
	t.Logf("us-east was killed; eu-west acknowledged %s later", c.until(t, "eu-west"))
	r.Launch(t, "us-east")
	t.Logf("us-east was started; it acknowledged %s later", c.until(t, "us-east"))
}

// gatewayClient is a plain NATS client with its own gateway.
type gatewayClient struct{ js jetstream.JetStream }

// newGatewayClient connects a client through a new gateway in region.
func newGatewayClient(t *testing.T, r *Regions, region string) gatewayClient {
	t.Helper()
	nc, err := nats.Connect("nats://"+startGateway(t, r, region), nats.MaxReconnects(-1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	return gatewayClient{js}
}

// startGateway runs a gateway in region with one seed node and a short failback delay. It returns the address once the
// gateway accepts clients.
func startGateway(t *testing.T, r *Regions, region string) string {
	t.Helper()
	return configuredGateway(t, r, region, "home_after: 1s")
}

// configuredGateway is like startGateway, but uses the default configuration plus the given lines.
func configuredGateway(t *testing.T, r *Regions, region string, more ...string) string {
	t.Helper()
	listen := testkit.FreePort(t)
	file := filepath.Join(t.TempDir(), "gateway.yaml")
	text := strings.Join(append(more,
		"listen: "+listen, "admin: "+testkit.FreePort(t), "region: "+region, "join: ["+r.admin(region)+"]",
	), "\n")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	testkit.Start(t, "gateway", "-c", file)
	testkit.Await(t, 30*time.Second, func(context.Context) error {
		nc, err := nats.Connect("nats://" + listen)
		if err == nil {
			nc.Close()
		}
		return err
	})
	return listen
}

// until publishes until region acknowledges a message, and returns the elapsed time.
func (c gatewayClient) until(t *testing.T, region string) time.Duration {
	t.Helper()
	began := time.Now()
	testkit.Await(t, 60*time.Second, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		ack, err := c.js.Publish(ctx, "orders.x", []byte("on the way"), jetstream.WithRetryAttempts(0))
		if err == nil && ack.Stream != Log+"@"+region {
			return fmt.Errorf("stored in %s, want the log of %s", ack.Stream, region)
		}
		return err
	})
	return time.Since(began)
}
