//go:build slow

package node_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
)

// startStandaloneGateway runs a gateway of us-east that discovers the brokers from its node, as geomq gateway does.
func (w *deployment) startStandaloneGateway(t *testing.T) string {
	t.Helper()
	g, err := gateway.New(gateway.Config{
		Listen: "127.0.0.1:0", Terms: gateway.Options{Region: "us-east"}, Log: w.logger,
		Directory: &apiclient.Directory{Join: []string{"http://" + w.cfgs["us-east"].Listen.Admin}, Region: "us-east", Log: w.logger},
	})
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		if err := g.Run(t.Context()); err != nil {
			t.Error(err)
		}
	})
	return g.Addr()
}

// While an origin fetches its log over a slow link, it reports its progress, and gateways use the other region.
func TestSlowOriginWithEmptyDiskShowsProgressAndRedirectsProducers(t *testing.T) {
	t.Parallel()
	const messages = 2000
	w := newDeployment(t, func(c *configs.Config) {
		c.Listen.Admin, c.Listen.Gateway, c.Link.Frame = testkit.FreePort(t), testkit.FreePort(t), 64<<10
	}, "eu-west", "us-east")
	js, body := w.client("us-east"), make([]byte, 8<<10)
	for i := range messages {
		rand.Read(body) // incompressible
		if _, err := js.Publish(t.Context(), fmt.Sprintf("orders.created.%d", i/2), body); err != nil {
			t.Fatal(err)
		}
	}
	w.holds("eu-west", orders.Stream(), messages)
	for region := range w.nodes {
		if got := w.log(region).Subjects; got < 850 || got > 1150 { // it is an estimate
			t.Errorf("%s reports %d distinct subjects, not about %d", region, got, messages/2)
		}
	}
	gateways := map[string]string{"the node's gateway": w.cfgs["us-east"].Listen.Gateway, "a running gateway": w.startStandaloneGateway(t)}
	producers := map[string]jetstream.JetStream{}
	for name, address := range gateways {
		_, producers["an old client of "+name] = dialGateway(t, address)
		awaitAck(t, producers["an old client of "+name], startTimeout)
	}

	w.stop("us-east")
	link := testkit.StartProxy(t, w.cfgs["eu-west"].Listen.NATS)
	link.Rate(200_000)
	w.cfgs["us-east"].Data, w.cfgs["us-east"].Link.Via = t.TempDir(), map[geo.Region]string{"eu-west": link.Addr()}
	w.start("us-east")
	gateways["a new gateway"] = w.startStandaloneGateway(t)
	for name, address := range gateways {
		_, producers["a new client of "+name] = dialGateway(t, address)
	}
	for name, js := range producers {
		t.Logf("%s was acknowledged after %s", name, awaitAck(t, js, startTimeout))
		if ack, err := js.Publish(t.Context(), "orders.x", nil); err != nil || ack.Stream != "ORDERS@eu-west" {
			t.Errorf("%s: %+v, %v", name, ack, err)
		}
	}

	client, err := apiclient.NewClient(w.nodes["eu-west"].Admin())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		status, err := client.Status(ctx, api.ScopeAll)
		for _, p := range status.Verdict.Troubles {
			if o := p.Opening; p.Log == orders.Stream() && o != nil && o.RemainingSeconds != nil && *o.RemainingSeconds > 0 &&
				*o.Percent > 0 && *o.Percent < 100 && strings.HasSuffix(p.Text, " remaining") {
				t.Log(p.Text)
				return nil
			}
		}
		return fmt.Errorf("no progress in %+v: %v", status.Verdict.Troubles, err)
	})
	link.Rate(0)
	w.await("us-east")
	if l := w.log("us-east"); l.Opening != nil || l.Entries < messages {
		t.Errorf("after recovery: %+v", l)
	}
}
