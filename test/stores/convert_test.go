//go:build slow && stores

package stores

import (
	"context"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

// Unlike the other tests, these know where a data directory has its streams.

func (d *deployment) dataOf(n *node) string { return filepath.Join(d.variables["data"], n.name) }

func (d *deployment) launch(n *node, binary string) {
	n.process = testkit.StartCommand(d.t, exec.Command(binary, "server", "-c", n.config))
}

func (d *deployment) awaitOutput(n *node, text string) {
	d.t.Helper()
	must.WaitFor(d.t, *waitLimit, n.name+" logs "+text, func() bool { return strings.Contains(n.process.Output(), text) })
}

// damage overwrites some bytes in the oldest file of an old stream.
func (d *deployment) damage(n *node, stream string, position int64) {
	blocks := must.Get(filepath.Glob(filepath.Join(d.dataOf(n), "jetstream", "APP", "streams", stream, "msgs", "*.blk")))(d.t)
	file := must.Get(os.OpenFile(blocks[0], os.O_WRONLY, 0))(d.t)
	must.Get(file.WriteAt(make([]byte, 100), position))(d.t)
	must.NoError(d.t, file.Close())
}

// awaitStreams checks the streams of a fixture whose names have one of the prefixes.
func (d *deployment) awaitStreams(fixture string, prefixes ...string) {
	d.t.Helper()
	for _, s := range loadContents(d.t, fixture).Streams {
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(s.Name, prefix) }) {
			d.await(s.Name, func(ctx context.Context) error { return s.check(ctx, d.client(s.Regions[0], "")) })
		}
	}
}

// setAside returns the files that a node's conversion has kept, and that match a pattern.
func (d *deployment) setAside(n *node, pattern string) []string {
	return must.Get(filepath.Glob(filepath.Join(d.dataOf(n), "unconverted", "*", pattern)))(d.t)
}

func TestSlowConversionSurvivesKills(t *testing.T) {
	t.Parallel()
	for _, fixture := range []string{"e6413840-single-stopped", "e6413840-cluster-stopped"} {
		t.Run(fixture, func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
			d := unpackFixture(t, fixture)
			nodes := d.nodesOf(east)
			// The last kill comes just after the commit. An earlier one may do so too, and the later starts then convert nothing.
			for _, stage := range []string{"converting the logs", "converting the logs", "converted the data"} {
				for _, n := range nodes {
					d.launch(n, d.binary)
				}
				must.WaitFor(t, *waitLimit, stage, func() bool {
					output := nodes[0].process.Output()
					return strings.Contains(output, stage) || strings.Contains(output, "node is up")
				})
				time.Sleep(time.Duration(random.IntN(150*len(nodes))) * time.Millisecond)
				checkNotFounded(t, nodes)
				d.end(east, (*lab.Process).Kill)
			}
			d.start(regions...)
			loadContents(t, fixture).check(d)
			checkNotFounded(t, nodes)

			d.end(east, (*lab.Process).Interrupt)
			out, err := exec.CommandContext(t.Context(), testkit.Released(t, "e6413840"), "server", "-c", nodes[0].config).CombinedOutput()
			if !strings.Contains(string(out), "was left untouched") {
				t.Errorf("0.5.0 has not refused the directory: %v\n%s", err, out)
			}
		})
	}
}

// checkNotFounded fails the test if a broker has taken an earlier kill for the loss of a shard's copies.
func checkNotFounded(t *testing.T, nodes []*node) {
	t.Helper()
	for _, n := range nodes {
		if output := n.process.Output(); strings.Contains(output, "founded again") {
			t.Errorf("%s has founded a shard again:\n%s", n.name, output)
		}
	}
}

// A broker with its data and one without start beside one of 0.5.0. Then all are upgraded, but each has lost something: some bytes, or its disk.
func TestSlowClusterConvertsFromDamagedCopies(t *testing.T) {
	t.Parallel()
	const fixture = "e6413840-cluster-stopped"
	d := unpackFixture(t, fixture)
	nodes := d.nodesOf(east)
	previous := testkit.Released(t, "e6413840")
	d.launch(nodes[0], d.binary)
	d.launch(nodes[1], previous)
	must.NoError(t, os.RemoveAll(d.dataOf(nodes[2])))
	d.launch(nodes[2], d.binary)
	for _, n := range []*node{nodes[0], nodes[2]} {
		d.awaitOutput(n, "which still runs on another broker")
		d.await(n.name+" is alive", func(ctx context.Context) error {
			_, err := lab.Get(ctx, http.DefaultClient, n.admin+"/healthz")
			return err
		})
	}
	d.end(east, (*lab.Process).Interrupt)

	for i, n := range nodes[:2] {
		d.damage(n, "EVENTS@all", int64(2000+3000*i))
	}
	must.NoError(t, os.RemoveAll(d.dataOf(nodes[2]))) // it has already prepared to take part
	d.start(regions...)
	d.awaitStreams(fixture, "EVENTS", "ORDERS")
	if !strings.Contains(nodes[0].process.Output(), "a stream of the earlier release is damaged") {
		t.Error("the damage was not reported")
	}
}

// The region converts while a broker's volume is not mounted. The volume has the only copy of a queue.
func TestSlowConversionKeepsAVolumeThatComesBack(t *testing.T) {
	t.Parallel()
	const fixture = "e6413840-cluster-stopped"
	d := unpackFixture(t, fixture)
	nodes := d.nodesOf(east)
	n := nodes[0]
	queues := must.Get(filepath.Glob(filepath.Join(d.dataOf(n), "jetstream", "APP", "streams", "CLICKS-*@us-east", "msgs", "*.blk")))(t)
	volume := d.dataOf(n) + ".volume"
	must.NoError(t, os.Rename(d.dataOf(n), volume))
	d.start(regions...)
	d.awaitOutput(n, "node is up")
	n.process.Interrupt()

	must.NoError(t, os.RemoveAll(d.dataOf(n)))
	must.NoError(t, os.Rename(volume, d.dataOf(n)))
	d.launch(n, d.binary)
	d.awaitOutput(n, "node is up")
	if kept := d.setAside(n, "streams/CLICKS-*@us-east/msgs/*.blk"); len(kept) == 0 || len(kept) != len(queues) {
		t.Fatalf("%q are left of %q", kept, queues)
	}
	d.awaitOutput(n, "they are set aside")
	d.awaitStreams(fixture, "EVENTS", "ORDERS", "CLICKS")
}

// JetStream would truncate the damaged file, so it cannot apply its Raft logs.
func TestSlowConversionOfKilledAndDamagedClusterReportsPossibleLoss(t *testing.T) {
	t.Parallel()
	const fixture = "e6413840-cluster-killed"
	d := unpackFixture(t, fixture)
	nodes := d.nodesOf(east)
	d.damage(nodes[0], "EVENTS@all", 2000)
	d.start(regions...)
	for _, n := range nodes {
		d.awaitOutput(n, "node is up")
		if len(d.setAside(n, "raft/S-*/msgs/*.blk")) == 0 || !strings.Contains(n.process.Output(), "its Raft logs cannot be applied") {
			t.Fatalf("%s has not kept its Raft logs, or has not said so", n.name)
		}
	}
	isReported := func(n *node) bool { return strings.Contains(n.process.Output(), "of GEOMQ-LEDGER were damaged") }
	if !slices.ContainsFunc(nodes, isReported) {
		t.Error("no broker has reported that the ledger may have lost records")
	}
	d.awaitStreams(fixture, "EVENTS", "ORDERS", "JOBS")
}

// 0.5.0 checks the topology only of a directory that has a JetStream stream.
func TestSlowPreviousReleaseRefusesDirectoryWithoutClientStreams(t *testing.T) {
	t.Parallel()
	d := unpackFixture(t, "e6413840-single-stopped")
	n := d.nodesOf(east)[0]
	must.NoError(t, os.RemoveAll(d.dataOf(n)))
	d.launch(n, d.binary)
	d.awaitOutput(n, "node is up")
	n.process.Interrupt()
	d.launch(n, testkit.Released(t, testkit.PreviousRelease))
	d.awaitOutput(n, "was left untouched")
}
