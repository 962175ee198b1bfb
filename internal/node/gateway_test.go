package node_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/sys"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/lab"
)

// dialGateway connects a reconnecting client to a gateway, which may still be starting.
func dialGateway(t *testing.T, gateway string) (*nats.Conn, jetstream.JetStream) {
	t.Helper()
	nc, err := nats.Connect("nats://"+gateway, nats.MaxReconnects(-1), nats.RetryOnFailedConnect(true))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	return nc, js
}

// awaitAck retries a publish until it is acknowledged or timeout has passed.
func awaitAck(t testing.TB, js jetstream.JetStream, timeout time.Duration) (took time.Duration) {
	t.Helper()
	began := time.Now()
	testkit.Await(t, timeout, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		_, err := js.Publish(ctx, "orders.x", []byte("through a gateway"), jetstream.WithRetryAttempts(0))
		return err
	})
	return time.Since(began)
}

func TestEmbeddedGatewayServesClientsAndMetrics(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Listen.Gateway = "127.0.0.1:0" }, "us-east")
	n := w.nodes["us-east"]
	nc, js := dialGateway(t, n.Gateway())
	awaitAck(t, js, 20*time.Second)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.Admin()+"/metrics", nil)
		if err != nil {
			return err
		}
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		for _, want := range []string{"geomq_gateway_serves 1", `geomq_gateway_backend_state{backend="us-east/us-east-1",region="us-east",state="up"} 1`} {
			if err == nil && !strings.Contains(string(text), want+"\n") {
				err = fmt.Errorf("the metrics do not contain %s", want)
			}
		}
		return err
	})
	w.stop("us-east")
	testkit.Await(t, startTimeout, func(context.Context) error {
		if nc.IsConnected() {
			return fmt.Errorf("the client is still connected to a node that has stopped")
		}
		return nil
	})
}

// brokerProcesses starts a region of three broker processes, each with a gateway.
func brokerProcesses(t *testing.T, adjust ...func(*configs.Config)) (processes map[string]*testkit.Process, cfgs map[string]*configs.Config) {
	t.Helper()
	parallel.Deploy(t, 3)
	processes, cfgs = map[string]*testkit.Process{}, map[string]*configs.Config{}
	for _, cfg := range testkit.Configs(t, lab.Topology{Regions: []geo.Region{"us-east"}, Brokers: 3}) {
		cfg.Data, cfg.Listen.Gateway = t.TempDir(), testkit.FreePort(t)
		for _, change := range adjust {
			change(cfg)
		}
		cfg.FillDefaults()
		file := filepath.Join(cfg.Data, "geomq.yaml")
		testkit.WriteConfig(t, file, cfg)
		processes[cfg.Node], cfgs[cfg.Node] = testkit.Start(t, "server", "-c", file), cfg
	}
	t.Cleanup(func() {
		for name, process := range processes {
			if t.Failed() {
				t.Logf("output of %s:\n%s", name, process.Output())
			}
		}
	})
	return processes, cfgs
}

// With three brokers, embedded gateways and a standalone one, a client survives the simultaneous kill of all brokers
// and the kill of its own.
func TestGatewayClientsSurviveBrokerKills(t *testing.T) {
	t.Parallel()
	parallel.SkipInShort(t)
	processes, cfgs := brokerProcesses(t)
	alone, args := testkit.FreePort(t), []string{"gateway", "--region", "us-east"}
	for _, cfg := range cfgs {
		args = append(args, "--backend", fmt.Sprintf("us-east=nats://%s,admin=http://%s,name=%s", cfg.Listen.NATS, cfg.Listen.Admin, cfg.Node))
	}
	testkit.Start(t, append(args, "--listen", alone, "--admin", testkit.FreePort(t))...)
	nc, js := dialGateway(t, alone)
	awaitAck(t, js, startTimeout)
	killAndRestartAll(t, processes, cfgs, js)
	for _, cfg := range cfgs { // all three must be ready before one may fail
		client, err := apiclient.NewClient(cfg.Listen.Admin)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		testkit.Await(t, startTimeout, client.Ready)
	}

	killed := nc.ConnectedServerName()
	processes[killed].Kill()
	t.Logf("%s was killed; the next ack arrived after %s", killed, awaitAck(t, js, 40*time.Second))

	var left string
	for name := range processes {
		if name != killed && name != nc.ConnectedServerName() {
			left = name
		}
	}
	_, wg := dialGateway(t, cfgs[left].Listen.Gateway)
	awaitAck(t, wg, 40*time.Second)
}

// killAndRestartAll kills all brokers under load and restarts them. Every acknowledged message must be at its offset
// afterwards.
func killAndRestartAll(t *testing.T, processes map[string]*testkit.Process, cfgs map[string]*configs.Config, js jetstream.JetStream) {
	t.Helper()
	var sent []jetstream.PubAckFuture
	for range 2000 {
		future, err := js.PublishAsync("orders.x", nil, jetstream.WithMsgID(nats.NewInbox()))
		if err != nil {
			t.Fatal(err)
		}
		sent = append(sent, future)
	}
	first := <-sent[0].Ok()
	var dying sync.WaitGroup
	for _, p := range processes {
		dying.Go(p.Kill)
	}
	dying.Wait()
	ids := map[uint64]string{first.Sequence: sent[0].Msg().Header.Get(nats.MsgIdHdr)}
	for _, future := range sent {
		select {
		case ack := <-future.Ok():
			ids[ack.Sequence] = future.Msg().Header.Get(nats.MsgIdHdr)
		default:
		}
	}
	for name, cfg := range cfgs {
		processes[name] = testkit.Start(t, "server", "-c", cfg.Data+"/geomq.yaml")
	}
	t.Logf("all brokers were killed after %d acks; the next one arrived after %s", len(ids), awaitAck(t, js, startTimeout))
	var s jetstream.Stream
	testkit.Await(t, startTimeout, func(ctx context.Context) (err error) { // requests during an election get no reply
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		s, err = js.Stream(ctx, "ORDERS@us-east")
		return err
	})
	for offset, id := range ids {
		testkit.Await(t, startTimeout, func(ctx context.Context) error { // the responding broker may still be catching up
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			m, err := s.GetMsg(ctx, offset)
			if err == nil && m.Header.Get(nats.MsgIdHdr) != id {
				t.Fatalf("at offset %d, where %s was acknowledged, is %+v", offset, id, m)
			}
			if err != nil {
				err = fmt.Errorf("%s, which was acknowledged at offset %d, is not there: %w", id, offset, err)
			}
			return err
		})
	}
}

// publishWithoutRetries publishes through a gateway during an operation, and fails the test if any publish fails.
func publishWithoutRetries(t *testing.T, address string, operation func()) *nats.Conn {
	t.Helper()
	nc, js := dialGateway(t, address)
	awaitAck(t, js, startTimeout)
	publishing, stop := context.WithCancel(t.Context())
	var producer sync.WaitGroup
	defer producer.Wait()
	defer stop()
	producer.Go(func() {
		for sys.Sleep(publishing, 5*time.Millisecond) {
			ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
			_, err := js.Publish(ctx, "orders.x", nil, jetstream.WithRetryAttempts(0))
			cancel()
			if err != nil {
				t.Errorf("a publish at %s: %v", nc.ConnectedServerName(), err)
				return
			}
		}
	})
	operation()
	return nc
}

// startPull sends two pull requests for 100 messages each through a gateway, to a consumer that has none.
func startPull(t *testing.T, address string) *nats.Subscription {
	t.Helper()
	nc, js := dialGateway(t, address)
	testkit.Await(t, startTimeout, func(context.Context) error {
		_, err := js.CreateOrUpdateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "billing", FilterSubject: "orders.none"})
		return err
	})
	sub, err := nc.SubscribeSync(nc.NewInbox())
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.ORDERS.billing", sub.Subject, []byte(`{"batch":100}`)); err != nil {
			t.Fatal(err)
		}
	}
	return sub
}

// lateDirectory learns of a drain up to a second late, like the directory of a standalone gateway.
type lateDirectory struct {
	east, west gateway.Backend
	drained    func() bool
}

func (d lateDirectory) Watch(ctx context.Context, update func([]gateway.Entry)) error {
	for ok := true; ok; ok = sys.Sleep(ctx, time.Second) {
		east := gateway.Entry{Backend: d.east}
		if d.drained() {
			east.Standing = gateway.Draining
		}
		update([]gateway.Entry{east, {Backend: d.west}})
	}
	return nil
}

func TestPlannedOperationsWaitForGateways(t *testing.T) {
	t.Parallel()
	for name, operation := range map[string]func(*testing.T, *deployment){
		"shutdown": func(_ *testing.T, w *deployment) { w.stop("us-east") },
		"drain": func(t *testing.T, w *deployment) {
			if _, err := w.nodes["us-east"].Backend().DrainRegion(t.Context(), api.DrainRegionRequest{Region: "us-east"}, func(api.Step) {}); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newDeployment(t, func(*configs.Config) {}, "us-east", "eu-west")
			backends := map[geo.Region]gateway.Backend{}
			for region, n := range w.nodes {
				w.awaitState(region, states.Up, region)
				backend, err := gateway.BackendOf(region, n.Name(), n.NATS(), n.Admin())
				if err != nil {
					t.Fatal(err)
				}
				backends[region] = backend
			}
			east := w.nodes["us-east"]
			drained := func() bool { return east.States().Of("us-east").State != states.Up }
			g, err := gateway.New(gateway.Config{
				Listen: "127.0.0.1:0", Directory: lateDirectory{backends["us-east"], backends["eu-west"], drained},
				Terms: gateway.Options{Region: "us-east", DeadAfter: startTimeout}, DrainTime: time.Millisecond,
				Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
			})
			if err != nil {
				t.Fatal(err)
			}
			var running sync.WaitGroup
			running.Go(func() { _ = g.Run(t.Context()) }) // without a listener, the publishes fail
			t.Cleanup(running.Wait)

			pulled := startPull(t, g.Addr())
			nc := publishWithoutRetries(t, g.Addr(), func() {
				testkit.Await(t, startTimeout, func(context.Context) error {
					if east.GatewayClients() < 2 {
						return errors.New("the gateway has not reported its clients")
					}
					return nil
				})
				operation(t, w)
			})
			if region, n := nc.ConnectedDomain(), nc.Stats().Reconnects; region != "eu-west" || n > 0 {
				t.Errorf("the client is in %s after %d reconnects", region, n)
			}
			// nats.js pulls again only if the status accounts for all the messages that it has requested.
			status, err := pulled.NextMsg(startTimeout)
			if err != nil || status.Header.Get("Status") != "408" || status.Header.Get("Nats-Pending-Messages") != "200" {
				t.Errorf("the pull requests have ended with %v, %v", status, err)
			}
		})
	}
}
