//go:build slow

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo/users"
	"geomq/internal/testkit"
)

// A team's plain client writes to a log and to its own bucket in a three-broker region. It keeps its data and
// permissions when its broker is killed, and when all brokers restart.
func TestSlowTeamSurvivesBrokerFailure(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users.yaml")
	hash, err := users.Hash("secret")
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf("unlisted: allow\nusers: [{name: anna, password: %s, team: shop}]\nteams: [{name: shop, publish: [orders.>], read: [ORDERS]}]\n", hash)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": 3}, Configure: func(c *configs.Config) {
		c.UsersFile, c.Gossip.Key = file, "MDEyMzQ1Njc4OWFiY2RlZg=="
	}})
	js := dialTo(t, r.All()[0].NATS, nats.UserInfo("anna", "secret"), nats.MaxReconnects(-1))
	var bucket jetstream.KeyValue
	testkit.Await(t, convergeTimeout, func(ctx context.Context) (err error) { // the cluster may still be forming
		bucket, err = js.CreateOrUpdateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "conf", Replicas: 3})
		return err
	})
	stored := uint64(0)
	works := func(color string) {
		t.Helper()
		testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			ack, err := js.Publish(ctx, "orders.created", []byte(color))
			if err == nil && ack.Sequence <= stored {
				t.Fatalf("offset %d was reused", ack.Sequence)
			}
			if err == nil {
				stored = ack.Sequence
				_, err = bucket.PutString(ctx, "color", color)
			}
			return err
		})
		testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
			log, err := js.Stream(ctx, "ORDERS@us-east")
			if err != nil {
				return err
			}
			if err = log.Purge(ctx); err == nil {
				t.Fatal("the team purges a log")
			}
			if !strings.Contains(err.Error(), "geomq log purge") {
				return err
			}
			return nil
		})
	}
	sees := func(color string) {
		t.Helper()
		testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			e, err := bucket.Get(ctx, "color")
			if err == nil && string(e.Value()) != color {
				err = fmt.Errorf("the color is %s, not %s", e.Value(), color)
			}
			return err
		})
	}
	works("red")
	sees("red")
	lost := js.Conn().ConnectedServerName()
	r.Kill(t, lost)
	sees("red")
	works("blue")
	r.Restart(t, lost)
	for _, broker := range r.Nodes("us-east") {
		r.Kill(t, broker)
	}
	for _, broker := range r.Nodes("us-east") {
		r.Launch(t, broker)
	}
	sees("blue")
	works("green")
	if _, err := js.Stream(t.Context(), "PAYMENTS@us-east"); err == nil || errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "may not read") {
		t.Errorf("another log: %v", err)
	}
}
