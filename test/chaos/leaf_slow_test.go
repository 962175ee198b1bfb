//go:build slow

package chaos

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/server/native"
	"geomq/configs"
	"geomq/internal/testkit"
)

// An application uses its own NATS server, attached to us-east as a leaf node. Its messages reach all regions, also
// after us-east restarts. The status reports setups that store messages twice.
func TestSlowExistingServerAsLeafNode(t *testing.T) {
	t.Parallel()
	leafs, monitor := map[string]string{"us-east": testkit.FreePort(t), "eu-west": testkit.FreePort(t)}, testkit.FreePort(t)
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: func(cfg *configs.Config) {
		cfg.Listen.Leaf = leafs[string(cfg.Region)]
		if cfg.Region == "us-east" {
			cfg.Listen.Monitor = monitor
		}
	}})
	old, err := native.OpenLeaf(t.TempDir(), leafs["us-east"])
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	nc, err := testkit.Connect(old.URL())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	stored := func(id string) {
		t.Helper()
		testkit.Await(t, 30*time.Second, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			ack, err := js.Publish(ctx, "orders.created.1", []byte(id), jetstream.WithMsgID(id), jetstream.WithRetryAttempts(0))
			if err == nil && ack.Stream != "ORDERS@us-east" {
				return fmt.Errorf("acknowledged by %s", ack.Stream)
			}
			return err
		})
	}
	stored("before")
	r.Kill(t, "us-east")
	r.Restart(t, "us-east")
	stored("after")
	out, code := testkit.Run(t, "sub", "ORDERS@us-east", "--region", "eu-west", "--from", "beginning", "--count", "2", "--admin", r.site(t, "eu-west").Admin)
	if code != 0 || !strings.Contains(out, "before") || !strings.Contains(out, "after") {
		t.Errorf("eu-west has %s", out)
	}
	varz, err := http.Get("http://" + monitor + "/varz")
	if err != nil {
		t.Fatal(err)
	}
	defer varz.Body.Close()
	if text, err := io.ReadAll(varz.Body); err != nil || !strings.Contains(string(text), `"leafnodes": 1`) {
		t.Errorf("the broker's monitoring reports %s, %v", text, err)
	}

	if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "SALES", Subjects: []string{"orders.sold"}}); err != nil {
		t.Fatal(err)
	}
	awaitStatusText(t, r, "overlap with logs: SALES")
	old.Close()
	twice, err := native.OpenLeaf(t.TempDir(), leafs["us-east"], leafs["eu-west"])
	if err != nil {
		t.Fatal(err)
	}
	defer twice.Close()
	awaitStatusText(t, r, "leaf is a leaf node of")
}

// awaitStatusText waits until the output of geomq status contains a text.
func awaitStatusText(t *testing.T, r *Regions, what string) {
	t.Helper()
	testkit.Await(t, 40*time.Second, func(context.Context) error {
		if out, _ := testkit.Run(t, "status", "--admin", r.All()[1].Admin); !strings.Contains(out, what) {
			return fmt.Errorf("geomq status does not print %q:\n%s", what, out)
		}
		return nil
	})
}
