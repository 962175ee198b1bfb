package main

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/gateway"
	"geomq/geo/serving"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiserver"
	"geomq/internal/admin/apitest"
	"geomq/internal/sys/membudget"
	"geomq/internal/testkit"
	"geomq/mirror/verify"
)

var threeRegions = []geo.Region{"us-east", "eu-west", "ap-south"}

// noon is the time of every fixed status.
var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// fakeRegion is an admin backend for a region that holds ORDERS@us-east. Tests modify it and run commands against a
// real admin server.
type fakeRegion struct {
	name    geo.Region
	entries map[geo.Offset]entry.Entry
	last    geo.Offset
	server  *apiserver.Server
	all     *fakeDeployment
	stop    func()
	// slave is true for the second node of a region.
	slave bool
	// change, if set, modifies the region's status.
	change func(*api.Status)
	fakeOperator
}

// fakeDeployment is three fake regions.
type fakeDeployment struct {
	regions map[geo.Region]*fakeRegion
	// slave is the second node of us-east, if there is one.
	slave *fakeRegion
}

// newDeployment serves three regions that hold the same n entries.
func newDeployment(t *testing.T, n geo.Offset) *fakeDeployment {
	t.Helper()
	d := &fakeDeployment{regions: map[geo.Region]*fakeRegion{}}
	for _, name := range threeRegions {
		r := &fakeRegion{name: name, entries: map[geo.Offset]entry.Entry{}, last: n, all: d}
		for o := geo.Offset(1); o <= n; o++ {
			r.entries[o] = order(o)
		}
		d.regions[name] = r
		var err error
		latency := apiserver.NewPublishLatency()
		latency.Observer(geo.CommitLog{Log: "ORDERS", Origin: "eu-west"})
		r.server, err = apiserver.New(apiserver.Config{Listen: "127.0.0.1:0", Backend: r, Handlers: r.handlers(), Collectors: append([]prometheus.Collector{latency}, apiserver.MemoryCollectors(membudget.New(1<<30))...), Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, r := range d.regions {
		r.serve(t)
	}
	return d
}

// addSlave adds a slave to us-east, and gives each of its two nodes its own ledger.
func (d *fakeDeployment) addSlave(t *testing.T) (slave *fakeRegion) {
	t.Helper()
	master := d.regions["us-east"]
	slave = &fakeRegion{name: master.name, entries: master.entries, last: master.last, all: d, slave: true}
	master.ledgerOwner, slave.ledgerOwner = "us-east-1", "us-east-2"
	master.peer = &slave.fakeOperator
	slave.refuse = fmt.Errorf("%w: us-east-2 is a slave", api.ErrElsewhere)
	var err error
	slave.server, err = apiserver.New(apiserver.Config{Listen: "127.0.0.1:0", Backend: slave, Handlers: slave.handlers(), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	d.slave = slave
	slave.serve(t)
	return slave
}

func (r *fakeRegion) node() string {
	if r.slave {
		return string(r.name) + "-2"
	}
	return string(r.name) + "-1"
}

func order(o geo.Offset) entry.Entry {
	return entry.Entry{
		Offset: o, Time: noon.UnixNano() + int64(o),
		Subject: []byte("orders.created"), Header: []byte("NATS/1.0\r\nSource: test\r\n\r\n"),
		Body: fmt.Appendf(nil, `{"customer":"somebody with a long name","number":%d,"total":"12.50"}`, o),
	}
}

// serve runs the admin server until the test ends or stop is called.
func (r *fakeRegion) serve(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- r.server.Run(ctx) }()
	r.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("the admin server of %s: %v", r.name, err)
		}
	})
	t.Cleanup(r.stop)
}

func (d *fakeDeployment) url(region geo.Region) string { return d.regions[region].server.URL() }

func (r *fakeRegion) Local() api.Status {
	st := api.Status{Region: r.name, Node: r.node(), At: noon}
	for _, name := range threeRegions {
		st.Regions = append(st.Regions, api.Region{Name: name, Configured: true})
	}
	role := api.RoleReplica
	if r.name == "us-east" {
		role = api.RoleOrigin
	}
	st.Logs = []api.Log{{
		Log: "ORDERS", Queue: "0", Origin: "us-east", Region: r.name, Role: role, Stream: "ORDERS@us-east",
		Topics: []geo.Topic{"orders.>"}, Regions: threeRegions, First: 1, Last: r.last, Entries: uint64(len(r.entries)),
		Bytes: 100 * uint64(len(r.entries)), LastTime: noon, Epoch: 1, Mode: "single", Flush: "async", Replicas: 1, State: api.LogOpen,
	}}
	if role == api.RoleReplica {
		st.Links = []api.Link{{
			Log: "ORDERS", Queue: "0", Stream: "ORDERS@us-east", Origin: "us-east", From: "us-east", To: r.name, Node: st.Node,
			State: api.LinkStreaming, Applied: r.last, Head: r.last, LagEntries: new(uint64(0)), LagBytes: new(uint64(0)), LagSeconds: new(0.0),
		}}
	}
	if r.change != nil {
		r.change(&st)
	}
	return st
}

func (r *fakeRegion) Regions() []api.Region { return r.Local().Regions }
func (r *fakeRegion) Links() []api.Link     { return r.Local().Links }

func (r *fakeRegion) LocalOf(string) api.Status { return r.Local() }

func (r *fakeRegion) Report(bool) *serving.Report { return nil }

func (r *fakeRegion) RecordOperation(api.OperationRecord) {}

func (r *fakeRegion) handlers() *api.Handlers {
	h := apitest.NewHandlers(r.execute)
	api.HandleOperation(h, r.Republish)
	api.Handle[api.ReadDigests](h, r.Digests)
	api.Handle[api.ReadCopyDigests](h, r.Digests)
	api.Handle[api.ReadEntry](h, r.Entry)
	api.Handle[api.ListLedger](h, r.LedgerEntries)
	api.Handle[api.ReadLedgerEntry](h, r.LedgerEntry)
	api.Handle[api.ListEvents](h, r.Events)
	api.Handle[api.ListGroups](h, r.Groups)
	api.Handle[api.ListDeadLetters](h, r.DeadLetters)
	api.Handle[api.ListDelayed](h, r.Delayed)
	api.Handle[api.ListDurables](h, r.Durables)
	return h
}

func (r *fakeRegion) Brakes() []gateway.Throttle { return nil }

func (r *fakeRegion) Lease() (time.Duration, bool) { return 0, false }

func (r *fakeRegion) Peers() []api.Node {
	var nodes []api.Node
	for _, name := range threeRegions {
		nodes = append(nodes, api.Node{
			Region: name, Name: string(name) + "-1", NATS: "nats://" + string(name) + ".example:4222",
			Admin: r.all.url(name), Self: name == r.name && !r.slave, Answering: true,
		})
	}
	if s := r.all.slave; s != nil {
		nodes = append(nodes, api.Node{Region: s.name, Name: s.node(), Admin: s.server.URL(), Self: r == s, Answering: true})
	}
	return nodes
}

func (r *fakeRegion) Ready() error { return nil }

func (r *fakeRegion) Digests(_ context.Context, q api.DigestQuery, yield func(verify.Stretch) error) error {
	return verify.Digest(verify.DigesterConfig{Range: q.Range, Step: q.Step, Yield: yield}, r.stored(q.Range))
}

func (r *fakeRegion) stored(within geo.Range) iter.Seq2[*entry.Entry, error] {
	return func(yield func(*entry.Entry, error) bool) {
		for o := within.First; o <= within.Last; o++ {
			if e, ok := r.entries[o]; ok && !yield(&e, nil) {
				return
			}
		}
	}
}

func (r *fakeRegion) Entry(_ context.Context, stream string, offset geo.Offset) (api.EntryView, error) {
	e, ok := r.entries[offset]
	if !ok || stream != "ORDERS@us-east" {
		return api.EntryView{}, fmt.Errorf("%w: %s has nothing at %d", api.ErrNotFound, stream, offset)
	}
	return api.ViewEntry(stream, &e), nil
}

// result is the exit code and output of a command.
type result struct {
	code     int
	out, err string
}

// cli is an app in memory.
type cli struct {
	*app
	outBuffer, errBuffer *safeBuffer
}

func newCLI(env map[string]string) *cli {
	out, err := &safeBuffer{}, &safeBuffer{}
	a := newApp()
	a.in, a.out, a.err = strings.NewReader(""), term.Output{Writer: out}, term.Output{Writer: err}
	a.lookup = func(name string) (string, bool) { v, ok := env[name]; return v, ok }
	a.now = func() time.Time { return noon }
	a.devData = func() (string, error) { return "", fmt.Errorf("no dev deployment in this test") }
	a.version = "1.2.3"
	return &cli{app: a, outBuffer: out, errBuffer: err}
}

// run executes a command line, e.g. run(t, "log", "ls").
func (c *cli) run(ctx context.Context, args ...string) result {
	code := run(ctx, c.app, args)
	return result{code: code, out: c.outBuffer.take(), err: c.errBuffer.take()}
}

// runAgainst executes a command line with --admin at a region of d.
func runAgainst(t *testing.T, d *fakeDeployment, args ...string) result {
	t.Helper()
	return newCLI(nil).run(t.Context(), append(args, "--admin", d.url("us-east"))...)
}

// safeBuffer may be written and read by different goroutines.
type safeBuffer struct {
	mu     sync.Mutex
	buffer bytes.Buffer
}

func (b *safeBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.Write(p)
}

func (b *safeBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.String()
}

func (b *safeBuffer) take() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	text := b.buffer.String()
	b.buffer.Reset()
	return text
}

// await waits until b contains text.
func (b *safeBuffer) await(t *testing.T, text string) {
	t.Helper()
	awaitTrue(t, func() bool { return strings.Contains(b.String(), text) }, func() string {
		return fmt.Sprintf("%q never appeared in:\n%s", text, b.String())
	})
}

func awaitTrue(t *testing.T, condition func() bool, otherwise func() string) {
	t.Helper()
	late := time.After(testkit.RequestTimeout)
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !condition() {
		select {
		case <-late:
			t.Fatal(otherwise())
		case <-tick.C:
		}
	}
}

// contains fails the test unless text holds every part.
func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from:\n%s", part, text)
		}
	}
}
