package node_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/lab"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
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
		client, err := admin.NewClient(cfg.Listen.Admin)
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
