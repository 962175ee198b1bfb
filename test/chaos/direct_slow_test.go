//go:build slow

package chaos

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
)

// maxDetectionTime is how long a client with the guide's settings stays connected to an unresponsive broker. It then
// has one second to reconnect.
const maxDetectionTime = 15 * time.Second

// goSettings must match the guide's table exactly.
const goSettings = `nats.PingInterval(5*time.Second), nats.MaxPingsOutstanding(2), nats.MaxReconnects(-1), nats.DontRandomize()`

// Clients without a gateway use the guide's settings and the URLs of two regions. Their region freezes with all
// connections open.
func TestSlowDirectClientsLeaveFrozenRegion(t *testing.T) {
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}})
	brokers := r.All()[0].NATS + "," + r.All()[1].NATS
	leaves := func(t *testing.T, elsewhere func(since time.Time) time.Duration) {
		r.Stop(t, "us-east")
		took := elsewhere(time.Now())
		r.Continue(t, "us-east")
		if t.Logf("it published elsewhere after %s", took); took > maxDetectionTime+time.Second {
			t.Errorf("that is more than %s and a second", maxDetectionTime)
		}
	}
	t.Run("nats.go", func(t *testing.T) {
		if documented := settingsFor(t, "nats.go"); documented != goSettings {
			t.Fatalf("the guide recommends %s for Go, but the test uses %s", documented, goSettings)
		}
		nc, err := nats.Connect(brokers, nats.PingInterval(5*time.Second), nats.MaxPingsOutstanding(2), nats.MaxReconnects(-1), nats.DontRandomize())
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		js, err := jetstream.New(nc)
		if err != nil {
			t.Fatal(err)
		}
		client := gatewayClient{js}
		client.until(t, "us-east")
		leaves(t, func(since time.Time) time.Duration {
			testkit.Await(t, time.Minute, func(ctx context.Context) error { return client.elsewhere(ctx, "us-east") })
			return time.Since(since)
		})
	})
	t.Run("nats.js", func(t *testing.T) {
		needsNATSJS(t)
		app := runNATSJS(t, "us-east", watchAll(t, r), nil, settingsFor(t, "nats.js"), brokers, "us-east", "20", "")
		app.until(t, time.Now(), func(log string) bool { return log == stream("us-east") })
		leaves(t, func(since time.Time) time.Duration {
			return app.until(t, since, func(log string) bool { return log == stream("eu-west") })
		})
	})
}

// settingsFor returns the guide's recommended settings for a client library.
func settingsFor(t *testing.T, library string) string {
	t.Helper()
	guide, err := os.ReadFile("../../docs/producing.md")
	if err != nil {
		t.Fatal(err)
	}
	_, row, found := strings.Cut(string(guide), "`"+library+"` | `")
	settings, _, ended := strings.Cut(row, "` |")
	if !found || !ended {
		t.Fatalf("the guide has no settings for %s", library)
	}
	return settings
}
