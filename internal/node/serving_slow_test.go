//go:build slow

package node_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

// awaitStoredIn publishes until a message is stored in a stream.
func awaitStoredIn(t *testing.T, js jetstream.JetStream, subject, stream string) {
	t.Helper()
	testkit.Await(t, startTimeout, func(context.Context) error {
		ack, err := js.Publish(t.Context(), subject, nil)
		if err == nil && ack.Stream != stream {
			return fmt.Errorf("%s is stored in %s, not in %s", subject, ack.Stream, stream)
		}
		return err
	})
}

// ORDERS refuses publishes in us-east, and eu-west does not store LOCAL.
func TestSlowGatewayMovesOnlyTheClientsThatGain(t *testing.T) {
	t.Parallel()
	configure := func(c *configs.Config) {
		c.Listen.Gateway = testkit.FreePort(t)
		c.Gateway.HomeAfter = time.Second
		c.Logs = append(c.Logs, configs.Log{Name: "LOCAL", Topics: []geo.Topic{"local.>"}, Regions: []geo.Region{"us-east"}})
	}
	t.Run("confirm with a master and a slave", func(t *testing.T) {
		w := newPairDeployment(t, configure, withConfirm)
		_, slave := w.master()
		checkSelectiveMoves(t, w, slave, "eu-west-1")
	})
	t.Run("max_unreplicated in a cluster", func(t *testing.T) {
		w, brokers := newCluster(t, configure, func(c *configs.Config) {
			c.Logs[0].MaxUnreplicated = configs.MaxUnreplicated{Entries: 5, Regions: 1, Action: configs.ActionRefuse}
		})
		w.moveLead(orders, brokers[0]) // only the leader measures the backlog
		w.awaitBackendsUp(brokers[1], brokers)
		checkSelectiveMoves(t, w, brokers[1], "eu-west")
	})
}

// awaitBackendsUp waits until a node's gateway considers the given brokers of us-east up. A gateway learns that a broker is ready
// only at its next poll. Until then it moves that broker's clients away, possibly to another region.
func (w *deployment) awaitBackendsUp(gateway geo.Region, brokers []geo.Region) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		metrics, err := lab.Get(ctx, http.DefaultClient, w.nodes[gateway].Admin()+"/metrics")
		if err != nil {
			return err
		}
		for _, broker := range brokers {
			up := fmt.Sprintf(`geomq_gateway_backend_state{backend="us-east/%s",region="us-east",state="up"} 1`, broker)
			if !strings.Contains(string(metrics), up) {
				return fmt.Errorf("%s is not up in the gateway of %s", broker, gateway)
			}
		}
		return nil
	})
}

func checkSelectiveMoves(t *testing.T, w *deployment, east, west geo.Region) {
	address := w.nodes[east].Gateway()
	movedConn, moved := dialGateway(t, address)
	bothConn, both := dialGateway(t, address)
	awaitStoredIn(t, moved, "orders.x", "ORDERS@us-east")
	awaitStoredIn(t, both, "orders.x", "ORDERS@us-east")
	awaitStoredIn(t, both, "local.x", "LOCAL@us-east")
	// This client cannot be moved, and a reconnect would end in us-east again.
	verboseConn := must.Get(nats.Connect(address, func(o *nats.Options) error {
		o.Verbose = true
		return nil
	}))(t)
	defer verboseConn.Close()
	awaitStoredIn(t, must.Get(jetstream.New(verboseConn))(t), "orders.x", "ORDERS@us-east")
	// Nor can this one, which the gateway would find out only during the move.
	partConn, part := dialGateway(t, address)
	awaitStoredIn(t, part, "orders.x", "ORDERS@us-east")
	inbox := must.Get(partConn.SubscribeSync(nats.NewInbox()))(t)
	must.Get(0, partConn.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.ORDERS@us-east.reader", inbox.Subject, nil))(t)
	reconnects := func() uint64 {
		return movedConn.Stats().Reconnects + bothConn.Stats().Reconnects + verboseConn.Stats().Reconnects + partConn.Stats().Reconnects
	}
	before := reconnects()

	w.mustExecute(west, api.PauseLinksRequest{From: "us-east", To: "eu-west", Log: "ORDERS", Seconds: 3600, Anyway: true})
	awaitStoredIn(t, moved, "orders.x", "ORDERS@eu-west")
	adminClient := must.Get(apiclient.NewClient(w.nodes[west].Admin()))(t)
	defer adminClient.Close()
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		st, err := adminClient.Status(ctx, api.ScopeAll)
		shown := slices.ContainsFunc(st.Gateways, func(g api.Gateway) bool {
			return g.Moved != nil && g.Moved.Connections["eu-west"] == 1 && strings.Contains(g.Moved.Why, "ORDERS refuses publishes")
		})
		if !shown || len(st.Refusals) != 1 || !st.Verdict.Critical() {
			return fmt.Errorf("the status has the gateways %+v and the refusals %+v (%v)", st.Gateways, st.Refusals, err)
		}
		return nil
	})
	must.Get(both.Publish(t.Context(), "local.x", nil, jetstream.WithRetryAttempts(0)))(t)

	w.mustExecute(west, api.PauseLinksRequest{From: "us-east", To: "eu-west", Log: "ORDERS"})
	awaitStoredIn(t, moved, "orders.x", "ORDERS@us-east")
	if after := reconnects(); after != before {
		t.Errorf("the clients have reconnected %d times", after-before)
	}
}

func TestSlowNewLogThatWaitsLeavesAClusterReady(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, withRocketMQ)
	w.stop("eu-west")
	for _, broker := range brokers {
		w.stop(broker)
		cfg := w.cfgs[broker]
		cfg.Logs = append(slices.Clone(cfg.Logs), configs.Log{Name: "PAY", Topics: []geo.Topic{"pay.>"}, Confirm: configs.Confirm{Regions: 1}})
		cfg.FillDefaults()
	}
	w.start(brokers...)
	for _, broker := range brokers {
		w.await(broker)
		awaitStoredIn(t, w.client(broker), "orders.x", "ORDERS@us-east")
	}
	w.remoting(brokers[0]).call(remoting.SendMessageV2, remoting.Fields{"a": "shop", "b": "orders"}, "x", remoting.Success)
	if ack, err := w.client(brokers[0]).Publish(t.Context(), "pay.x", nil); err == nil {
		t.Errorf("the new log has acknowledged %+v", ack)
	}
	w.start("eu-west")
	w.await("eu-west")
	w.reload(func(c *configs.Config) {
		c.Logs = append(c.Logs, configs.Log{Name: "PAY", Topics: []geo.Topic{"pay.>"}})
	}, "eu-west")
	awaitStoredIn(t, w.client(brokers[0]), "pay.x", "PAY@us-east")
}

func TestSlowDrainAvoidsARegionThatRefusesALog(t *testing.T) {
	t.Parallel()
	regions := []geo.Region{"us-east", "eu-west", "ap-south"}
	w := newDeployment(t, withConfirm, regions...)
	refuseIn := func(origin geo.Region) {
		for _, to := range regions {
			if to != origin {
				w.mustExecute(to, api.PauseLinksRequest{From: origin, To: to, Log: "ORDERS", Seconds: 3600, Anyway: true})
			}
		}
	}
	awaitPlan := func(want string) {
		testkit.Await(t, startTimeout, func(context.Context) error {
			outcome, err := w.execute("us-east", api.DrainRegionRequest{Region: "us-east", DryRun: true})
			if got := fmt.Sprint(outcome.Text, err); !strings.Contains(got, want) {
				return fmt.Errorf("the plan should contain %q: %s", want, got)
			}
			return nil
		})
	}
	w.awaitState("ap-south", states.Up, "ap-south")
	awaitPlan("over to eu-west")
	refuseIn("eu-west")
	awaitPlan("over to ap-south")
	refuseIn("ap-south")
	awaitPlan("ORDERS refuses publishes in ap-south")
}

func TestSlowNewLogStoresNothingWhileItWaits(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.stop("eu-west")
	w.reload(func(c *configs.Config) {
		c.Logs = append(c.Logs, configs.Log{Name: "PAY", Topics: []geo.Topic{"pay.>"}, Confirm: configs.Confirm{Regions: 1}})
	}, "us-east")
	js := w.client("us-east")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := js.Stream(ctx, "PAY@us-east")
		return err
	})
	if _, err := js.Publish(t.Context(), "pay.x", nil); !errors.Is(err, jetstream.ErrNoStreamResponse) {
		t.Errorf("the closed log has answered with %v", err)
	}
}
