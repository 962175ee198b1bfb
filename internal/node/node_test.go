package node_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/dev"
	"geomq/internal/tool/lab"
)

// startTimeout is how long a node may take to become ready.
var startTimeout = time.Minute

// heartbeat is the link heartbeat interval. A session ends after three missed heartbeats, so a shorter one makes links
// on a busy machine reconnect repeatedly, which adds load.
const heartbeat = time.Second

func emptyDeployment(t testing.TB) *deployment {
	return &deployment{
		t: t, logger: testkit.Log(t), cfgs: map[geo.Region]*configs.Config{}, nodes: map[geo.Region]*node.Node{},
		runners: map[geo.Region]*dev.Runner{}, starts: map[geo.Region]int{},
	}
}

// deployment runs the nodes of several regions in this process.
type deployment struct {
	t       testing.TB
	logger  *slog.Logger
	cfgs    map[geo.Region]*configs.Config
	nodes   map[geo.Region]*node.Node
	runners map[geo.Region]*dev.Runner
	starts  map[geo.Region]int // the number of each runner's starts that the test has waited for
}

// newDeployment starts regions of one node each.
func newDeployment(t testing.TB, adjust func(*configs.Config), regions ...geo.Region) *deployment {
	t.Helper()
	return deploy(t, regions, testkit.Configs(t, lab.Topology{Regions: regions}), adjust)
}

// deploy starts nodes in order and waits until they are ready. They all join the first one. names are their keys in the
// deployment's maps.
func deploy(t testing.TB, names []geo.Region, cfgs []*configs.Config, changes ...func(*configs.Config)) *deployment {
	t.Helper()
	parallel.SkipInShort(t)
	parallel.Deploy(t, len(cfgs))
	w := emptyDeployment(t)
	for i, cfg := range cfgs {
		cfg.Gossip.Join, cfg.Link.Heartbeat = []string{cfgs[0].Listen.Gossip}, heartbeat
		cfg.Listen.Admin = "127.0.0.1:0" // peers must learn the new address after each restart
		for _, change := range changes {
			if change != nil {
				change(cfg)
			}
		}
		cfg.FillDefaults()
		w.cfgs[names[i]] = cfg
		w.start(names[i])
	}
	for _, name := range names {
		if err := w.ready(name); err != nil {
			t.Fatal(err)
		}
	}
	return w
}

// start starts the regions' nodes without waiting for readiness.
func (w *deployment) start(regions ...geo.Region) {
	if len(w.runners) == 0 {
		w.t.Cleanup(w.stopAll)
	}
	for _, region := range regions {
		w.runners[region] = dev.Start(context.Background(), w.cfgs[region], node.Options{Version: "test", Log: w.logger})
	}
	for _, region := range regions {
		w.awaitStart(region, 1)
	}
}

func (w *deployment) awaitStart(region geo.Region, count int) {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	n, err := w.runners[region].AwaitStart(ctx, count)
	if err != nil {
		w.t.Fatalf("start %d of %s: %v", count, region, err)
	}
	w.nodes[region], w.starts[region] = n, count
}

func (w *deployment) stop(region geo.Region) {
	if err := w.runners[region].Stop(); err != nil {
		w.t.Errorf("region %s: %v", region, err)
	}
}

// stopAll stops all regions concurrently, so that none waits for another.
func (w *deployment) stopAll() {
	var all sync.WaitGroup
	for region := range w.runners {
		all.Go(func() { w.stop(region) })
	}
	all.Wait()
}

// awaitRestart waits until an operation has restarted a region's node and it is ready.
func (w *deployment) awaitRestart(region geo.Region) {
	w.awaitStart(region, w.starts[region]+1)
	w.await(region)
}

// await waits until a restarted node is ready.
func (w *deployment) await(region geo.Region) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error { return w.ready(region) })
}

// ready blocks until a node is ready, or returns an error after startTimeout.
func (w *deployment) ready(region geo.Region) error {
	select {
	case <-w.nodes[region].Ready():
		return nil
	case <-time.After(startTimeout):
		return fmt.Errorf("region %s is not ready after %s", region, startTimeout)
	}
}

// client connects a plain NATS client to a region.
func (w *deployment) client(region geo.Region) jetstream.JetStream {
	return dial(w.t, "nats://"+w.cfgs[region].Listen.NATS)
}

// dial opens a connection that is closed when the test ends.
func dial(t testing.TB, url string, options ...nats.Option) jetstream.JetStream {
	t.Helper()
	nc, err := nats.Connect(url, append([]nats.Option{nats.Timeout(startTimeout)}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := testkit.JetStream(nc)
	if err != nil {
		t.Fatal(err)
	}
	return js
}

// holds waits until a region holds a stream up to last.
func (w *deployment) holds(region geo.Region, stream string, last uint64) {
	w.t.Helper()
	js := w.client(region)
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		s, err := js.Stream(ctx, stream)
		if err != nil {
			return err
		}
		if got := s.CachedInfo().State.LastSeq; got < last {
			return fmt.Errorf("%s in %s ends at %d, not %d; links: %+v", stream, region, got, last, w.nodes[region].Links())
		}
		return nil
	})
}

func TestLogsReplicateAtSameOffsets(t *testing.T) {
	parallel.RunInShort(t)
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west", "ap-south")
	const n = 3000
	for region := range w.cfgs {
		js := w.client(region)
		for i := range n {
			if _, err := js.PublishAsync(fmt.Sprintf("orders.created.%d", i%50), []byte(fmt.Sprintf("%s %d", region, i))); err != nil {
				t.Fatal(err)
			}
		}
		<-js.PublishAsyncComplete()
	}
	for at := range w.cfgs {
		for origin := range w.cfgs {
			w.holds(at, "ORDERS@"+string(origin), n)
		}
	}
	origin, err := w.client("us-east").Stream(t.Context(), "ORDERS@us-east")
	if err != nil {
		t.Fatal(err)
	}
	replica, err := w.client("eu-west").Stream(t.Context(), "ORDERS@us-east")
	if err != nil {
		t.Fatal(err)
	}
	for _, offset := range []uint64{1, 1024, 1025, n} {
		a, err := origin.GetMsg(t.Context(), offset)
		if err != nil {
			t.Fatal(err)
		}
		b, err := replica.GetMsg(t.Context(), offset)
		if err != nil {
			t.Fatal(err)
		}
		if a.Subject != b.Subject || string(a.Data) != string(b.Data) || !strings.HasPrefix(string(a.Data), "us-east") {
			t.Errorf("offset %d is %s %q at the origin and %s %q in the replica", offset, a.Subject, a.Data, b.Subject, b.Data)
		}
	}
	answer, err := http.Get(w.nodes["eu-west"].Admin() + "/api/v1/status?stream=ORDERS@us-east")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	var one api.Status
	if err := json.NewDecoder(answer.Body).Decode(&one); err != nil || len(one.Logs) != 1 || one.Logs[0].Origin != "us-east" || one.Logs[0].Last != n {
		t.Errorf("the status for one log has %+v, %v", one.Logs, err)
	}
	if v := one.Verdict; v.Code != 2 || len(v.Regions) > 0 {
		t.Errorf("a status for one log assesses the whole deployment: %+v", v)
	}
}

func TestRestartedRegionCatchesUp(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	js := w.client("us-east")
	publish := func(n int) {
		for range n {
			if _, err := js.Publish(t.Context(), "orders.created.1", []byte("x")); err != nil {
				t.Fatal(err)
			}
		}
	}
	publish(100)
	w.holds("eu-west", "ORDERS@us-east", 100)
	w.stop("eu-west")
	publish(2000)
	w.start("eu-west")
	w.await("eu-west")
	w.holds("eu-west", "ORDERS@us-east", 2100)
}
