package status

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"geomq/broker"
	"geomq/broker/cluster"
	"geomq/broker/log/logdef"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/geo/serving"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/diskspace"
	"geomq/internal/node/service/diskstall"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/peers"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

func TestMain(m *testing.M) { parallel.Run(m, 8) }

var orders = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}

// quietFeatures stands for the other features of a node with one log. They report only that ap-south is unreachable.
type quietFeatures struct{ log *Log }

func (f quietFeatures) StatusLogs() []*Log                     { return []*Log{f.log} }
func (f quietFeatures) Logs() []*logs.Log                      { return []*logs.Log{f.log.Log} }
func (quietFeatures) Find(geo.CommitLog) *logs.Log             { return nil }
func (quietFeatures) Silent() []geo.Region                     { return []geo.Region{"ap-south"} }
func (quietFeatures) Now() (states.Table, <-chan struct{})     { return nil, nil }
func (quietFeatures) Stopped(geo.Region) time.Time             { return time.Time{} }
func (quietFeatures) Drained() time.Time                       { return time.Time{} }
func (quietFeatures) Describe(cluster.Held) []api.Copy         { return nil }
func (quietFeatures) StallReason(cluster.Held) string          { return "" }
func (quietFeatures) Stalls([]*logs.Log) []error               { return nil }
func (quietFeatures) State(geo.CommitLog) serving.Confirmation { return serving.Confirmation{} }

// quietWorker stands for the tasks of a log, which have nothing to report.
type quietWorker struct{}

func (quietWorker) Problem() string                         { return "" }
func (quietWorker) StuckWork() string                       { return "" }
func (quietWorker) Advice() string                          { return "" }
func (quietWorker) Delayed() *api.Waiting                   { return nil }
func (quietWorker) Confirmation() *api.Confirmation         { return nil }
func (quietWorker) AddedAtRuntime() bool                    { return false }
func (quietWorker) Label() string                           { return "" }
func (quietWorker) Spread() geo.Spread                      { return geo.Spread{} }
func (quietWorker) Former() bool                            { return false }
func (quietWorker) BrokerDown() bool                        { return false }
func (quietWorker) WaitReason() (string, string, time.Time) { return "", "", time.Time{} }
func (quietWorker) ShowScrub(*api.Log)                      {}

// newCollector returns the Collector of a node in us-east without a broker, and its open log.
func newCollector(t *testing.T) (*Collector, *Log) {
	regions := []geo.Region{"us-east", "eu-west", "ap-south"}
	cfg := &configs.Config{Region: "us-east", Node: "us-east-1", Regions: regions}
	cfg.Logs = []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, Regions: regions}}
	gate := logs.NewGate()
	log := &Log{
		Log:   &logs.Log{ID: orders, Region: "us-east", Config: cfg.Logs[0], Gate: gate.Log()},
		Queue: quietWorker{}, Copy: quietWorker{}, Worker: quietWorker{},
	}
	log.Leads.Store(true)
	log.Update(func(s *logs.State) { s.Open = true })
	f := quietFeatures{log}
	c := New(Deps{
		Workers: f, Decisions: f, History: f, Placement: f, Balancer: f, Confirmations: f, Controller: f,
		Extend: func(*api.Status, []cluster.Held) {},
		Shared: &service.Shared{
			Config: cfg, Settings: testkit.FixedSettings{Config: cfg}, Configured: logs.Configured{Logs: func() []configs.Log { return cfg.Logs }},
			Workers: f, Gate: gate, Role: logs.StandaloneRole{}, Log: slog.New(slog.DiscardHandler),
			Gossip: &peers.Gossip{Members: &gossip.Members{}}, Stall: &diskstall.Detector{}, Disk: &diskspace.Monitor{},
			DataDir: &checkpoint.DataDir{Marker: &checkpoint.Marker{}}, Broker: &broker.Broker{},
		},
	})
	t.Cleanup(c.Close)
	return c, log
}

func openBroker(t *testing.T) *broker.Broker {
	t.Helper()
	b := must.Get(broker.Open(t.Context(), broker.Config{
		Name: "us-east-1", Cluster: "us-east", Data: t.TempDir(), Listen: "127.0.0.1:0", Secret: []byte("secret"),
	}))(t)
	t.Cleanup(func() { b.Close() })
	return b
}

func TestReadinessFollowsTheNodesOwnLogs(t *testing.T) {
	waitingFor := func(regions ...geo.Region) *api.Opening { return &api.Opening{State: "waiting", Silent: regions} }
	for name, want := range map[string]struct {
		state         logs.State
		duplicate     string
		ready, usable bool
	}{
		"open":                           {state: logs.State{Open: true}, ready: true, usable: true},
		"open on a duplicate node":       {state: logs.State{Open: true}, duplicate: "another node has this name"},
		"on a broker that is down":       {state: logs.State{Open: true, DownBroker: "us-east-2"}, ready: true, usable: true},
		"recovering":                     {},
		"waiting for a reachable region": {state: logs.State{Recovery: waitingFor("eu-west", "ap-south")}},
		"waiting for an outage":          {state: logs.State{Recovery: waitingFor("ap-south")}, usable: true},
		"new, and waiting for an outage": {state: logs.State{Recovery: waitingFor("ap-south"), New: true}, ready: true, usable: true},
	} {
		c, log := newCollector(t)
		log.Update(func(s *logs.State) { *s = want.state })
		c.Gate.Close(logs.GateDuplicate, want.duplicate)
		if err := c.Ready(); (err == nil) != want.ready || c.Open() != want.ready {
			t.Errorf("%s: Ready returns %v and Open %t, want ready: %t", name, err, c.Open(), want.ready)
		}
		if err := c.Usable(); (err == nil) != want.usable {
			t.Errorf("%s: Usable returns %v, want usable: %t", name, err, want.usable)
		}
	}
}

func TestLogIsRefusedOnlyIfTheCauseLastsForTwoSamples(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, log := newCollector(t)
		go c.Availability.Run(t.Context())
		const full = "the disk is full"
		for i, step := range []struct {
			disk    string
			refused bool
		}{{full, false}, {"", false}, {full, false}, {full, true}, {"", false}} {
			c.Gate.Close(logs.GateDisk, step.disk)
			time.Sleep(sampleInterval)
			synctest.Wait()
			if why := c.Availability.Refusal("us-east", &log.Config); strings.Contains(why, full) != step.refused {
				t.Errorf("sample %d: the refusal is %q, want refused: %t", i, why, step.refused)
			}
		}
	})
}

func TestRefusalOfAnotherRegionExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCollector(t)
		c.Availability.Observe("eu-west", []geo.LogName{"ORDERS"})
		time.Sleep(factsTTL)
		c.Availability.Observe("eu-west", nil) // from a node that cannot speak for its region
		if c.Availability.Regression("eu-west") == "" {
			t.Error("the refusal has ended early")
		}
		time.Sleep(time.Millisecond)
		if why := c.Availability.Regression("eu-west"); why != "" {
			t.Errorf("the refusal has not expired: %s", why)
		}
	})
}

func TestStatusShowsTheBrokersLogOrMarksItUnknown(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	c, log := newCollector(t)
	c.Broker = openBroker(t)
	c.Records = must.Get(logs.OpenRecords(ctx, c.Broker, "us-east", 1))(t)
	log.Store = &logs.Store{Broker: c.Broker, Records: c.Records}
	stream := must.Get(c.Broker.OpenOrigin(ctx, logdef.LogConfig{ID: orders, Topics: log.Config.Topics}))(t)
	for range 3 {
		must.Get(c.Broker.Conn().Request("orders.new", nil, testkit.RequestTimeout))(t)
	}
	must.NoError(t, stream.DeleteEntries(ctx, []geo.Offset{2}))
	wantState := func(want api.LogState) {
		t.Helper()
		var got api.Log
		must.WaitFor(t, testkit.RequestTimeout, "the broker's listing", func() bool {
			got = c.Local().Logs[0]
			return !got.Unknown
		})
		if got.State != want || got.Last != 3 || got.Entries != 2 || got.Holes != 1 {
			t.Errorf("got %+v, want the state %s, 2 entries and a hole", got, want)
		}
	}
	wantState(api.LogOpen)
	must.Get(stream.Fence(ctx))(t)
	wantState(api.LogFenced)

	c.Broker.Close()
	if status := c.Local(); !status.Logs[0].Unknown || len(status.Problems) != 1 {
		t.Errorf("without a broker: got %+v, want an unknown log and a problem", status)
	}
}

// The broker and the features may be waiting for the disk. They are nil here, so any call of them panics.
func TestStatusOfAStalledDiskNeedsNeitherBrokerNorFeatures(t *testing.T) {
	c, log := newCollector(t)
	c.Extend = nil
	c.Placement = nil
	log.Worker = nil
	status := c.stalledStatus()
	if status.Disks[0].State != api.DiskStalled || len(status.Regions) != 3 || !status.Logs[0].Unknown {
		t.Errorf("got %+v, want a stalled disk, three regions and an unknown log", status)
	}
}

func TestStatusDoesNotWaitForABlockedRefresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r refresher
		defer r.close()
		blocked := func() { <-r.context().Done() }
		r.logs.begin(&r.group, blocked)
		r.ledger.begin(&r.group, blocked)

		began := time.Now()
		r.start(nil, nil)()
		if waited := time.Since(began); waited != refreshWait {
			t.Errorf("waited for %s, want %s", waited, refreshWait)
		}
	})
}
