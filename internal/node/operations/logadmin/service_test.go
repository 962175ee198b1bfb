package logadmin

import (
	"context"
	"log/slog"
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker"
	"geomq/broker/log/logdef"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
	"geomq/mirror"
)

func TestMain(m *testing.M) { parallel.Run(m, 8) }

var orders = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}

// testNode connects a Service to a real broker. It is the origin of one log, whose other region eu-west is unreachable.
type testNode struct {
	t      *testing.T
	svc    *Service
	log    *logs.Log
	js     jetstream.JetStream
	events []control.Record
	// unverified is the error of BeginDeletion.
	unverified error
}

func (n *testNode) BeginDeletion(context.Context, *logs.Log) (func(), error) {
	return func() {}, n.unverified
}

func (n *testNode) RepairDamage(context.Context, *logs.Log, geo.Ranges) error { return nil }

func (n *testNode) Ask(context.Context, geo.Region, []byte) ([]byte, error) {
	return nil, mirror.ErrNoSource
}

func (n *testNode) Retired(geo.CommitLog) *logs.Log            { return nil }
func (n *testNode) Removed(context.Context, *logs.Log)         {}
func (n *testNode) Logs() []*logs.Log                          { return []*logs.Log{n.log} }
func (n *testNode) Find(geo.CommitLog) *logs.Log               { return n.log }
func (n *testNode) Writable(geo.LogName) []*logs.Log           { return n.Logs() }
func (n *testNode) Problem(geo.CommitLog) string               { return "" }
func (n *testNode) QueueFor(geo.LogName, string) geo.CommitLog { return orders }
func (n *testNode) Silent() []geo.Region                       { return []geo.Region{"eu-west"} }
func (n *testNode) SyncDecisions(context.Context)              {}
func (n *testNode) TailOf(geo.CommitLog) *checkpoint.Tail      { return nil }

// Read implements ControlLogs.
func (n *testNode) Read(_ context.Context, each func(control.Record)) error {
	for _, r := range n.events {
		each(r)
	}
	return nil
}

// openControlLog is a control log that has been recovered. It keeps the last record of each key in the node's events.
type openControlLog struct {
	service.ControlLog
	node *testNode
}

func (c openControlLog) Last(key string) (control.Record, bool) {
	if at := slices.IndexFunc(c.node.events, func(e control.Record) bool { return e.Key == key }); at >= 0 {
		return c.node.events[at], true
	}
	return control.Record{}, true
}

// noGroups is a deployment without consumer groups.
type noGroups struct{}

func (noGroups) Definition(string) *group.Definition { return nil }
func (noGroups) Backlogs(*logs.Log) []logs.Need      { return nil }

func (c openControlLog) PutReliable(r control.Record, permit func(control.Record, geo.Offset) bool) <-chan struct{} {
	at := slices.IndexFunc(c.node.events, func(e control.Record) bool { return e.Key == r.Key })
	if permit == nil {
		permit = func(control.Record, geo.Offset) bool { return true }
	}
	switch {
	case r.Key == "":
	case at < 0 && permit(control.Record{}, 0):
		c.node.events = append(c.node.events, r)
	case at >= 0 && permit(c.node.events[at], 0):
		c.node.events[at] = r
	}
	written := make(chan struct{})
	close(written)
	return written
}

func (n *testNode) Record(r control.Record) <-chan struct{} {
	n.events = append(n.events, r)
	written := make(chan struct{})
	close(written)
	return written
}

// newTestNode returns a node whose log has the offsets 1 to 6, with the subjects orders.odd and orders.even.
func newTestNode(t *testing.T) *testNode {
	t.Helper()
	ctx := t.Context()
	b := must.Get(broker.Open(ctx, broker.Config{
		Name: "us-east-1", Cluster: "us-east", Data: t.TempDir(), Listen: "127.0.0.1:0", Secret: []byte("secret"),
	}))(t)
	t.Cleanup(func() { b.Close() })
	nc := must.Get(testkit.Connect(b.URL()))(t)
	t.Cleanup(nc.Close)
	n := &testNode{t: t, js: must.Get(testkit.JetStream(nc))(t)}

	log := configs.Log{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, Regions: []geo.Region{"us-east", "eu-west"}}
	cfg := &configs.Config{Region: "us-east", Logs: []configs.Log{log}}
	cfg.Broker.MaxPayload = broker.DefaultMaxPayload
	store := &logs.Store{Broker: b, Window: 1 << 20, Tails: n, Records: must.Get(logs.OpenRecords(ctx, b, "us-east", 1))(t)}
	n.log = &logs.Log{ID: orders, Config: log, Region: "us-east", Store: store, Events: n, Querier: n}
	n.log.SetStream(must.Get(b.OpenOrigin(ctx, logdef.LogConfig{ID: orders, Topics: log.Topics}))(t))
	n.log.Leads.Store(true)
	n.log.Update(func(s *logs.State) { s.Open = true })
	n.svc = New(Deps{Node: n, Workers: n, Queues: n, Regions: n, Pending: &PendingPurges{}, ControlLogs: n, Groups: noGroups{}, Shared: &service.Shared{
		Config: cfg, Broker: b, Store: store, Role: logs.StandaloneRole{}, ControlLog: openControlLog{node: n}, Log: slog.New(slog.DiscardHandler),
		Membership: testkit.FixedMembership{}, Features: &lifecycle.Registry{Events: n},
		Configured: logs.Configured{Logs: func() []configs.Log { return cfg.Logs }, Implicit: func() []configs.Log { return nil }},
	}})
	for range 3 {
		must.Get(n.js.Publish(ctx, "orders.odd", nil))(t)
		must.Get(n.js.Publish(ctx, "orders.even", nil))(t)
	}
	return n
}

func ignoreSteps(api.Step) {}

func (n *testNode) wantOffsets(want ...geo.Offset) {
	n.t.Helper()
	present := must.Get(n.log.Stored().Present(n.t.Context(), geo.Range{First: 1, Last: 10_000}))(n.t)
	if !slices.Equal(geo.OffsetsOf(present), want) {
		n.t.Errorf("the log has the offsets %v, want %v", present, want)
	}
}

// wantRecorded checks the offsets of the numbered deletions.
func (n *testNode) wantRecorded(want ...geo.Offset) {
	n.t.Helper()
	deleted := geo.Deleted(must.Get(n.log.Stored().Deletions(n.t.Context(), 0))(n.t))
	if !slices.Equal(geo.OffsetsOf(deleted), want) {
		n.t.Errorf("the recorded deletions have the offsets %v, want %v", deleted, want)
	}
}

func TestMessagePagesContinueWithoutGapsInBothDirections(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	page := func(from, before geo.Offset, want ...geo.Offset) api.MessagePage {
		t.Helper()
		query := api.MessageQuery{Stream: orders.Stream(), Subject: "orders.*", From: from, Before: before, Limit: 1}
		page := must.Get(n.svc.Messages(t.Context(), query))(t)
		if !slices.EqualFunc(page.Messages, want, func(m api.Message, offset geo.Offset) bool { return m.Offset == offset }) {
			t.Errorf("%+v: got %+v, want the offsets %v", query, page, want)
		}
		return page
	}
	page(page(1, 0, 1).Next, 0, 2)
	page(0, page(0, 0, 6).Previous, 5)
	page(7, 0)
}
