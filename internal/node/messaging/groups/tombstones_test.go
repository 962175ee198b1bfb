package groups

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/internal/node/messaging/groups/deadletters"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit"
)

var simRegions = []geo.Region{"ap-south", "eu-west", "us-east"}

// simLog is a copy of a control log.
type simLog struct {
	records map[geo.Offset]control.Record
	last    geo.Offset
}

// simDisk is the state of a node that survives a restart.
type simDisk struct {
	logs map[geo.Region]*simLog
	file []byte
}

// simNode runs Tombstones on control logs in memory, so that a test decides when each record arrives.
type simNode struct {
	Workers
	*Tombstones
	coord *Coordinator
	t     *testing.T
	logs  map[geo.Region]*simLog
}

func newSimNodes(t *testing.T) (nodes []*simNode) {
	for _, region := range simRegions {
		disk := simDisk{logs: map[geo.Region]*simLog{}}
		for _, origin := range simRegions {
			disk.logs[origin] = &simLog{records: map[geo.Offset]control.Record{}}
		}
		nodes = append(nodes, startSimNode(t, region, disk))
	}
	return nodes
}

func startSimNode(t *testing.T, region geo.Region, disk simDisk) *simNode {
	n := &simNode{t: t, logs: cloneLogs(disk.logs)}
	cfg := &configs.Config{Region: region, Regions: simRegions}
	log := slog.New(slog.DiscardHandler)
	n.coord = New(Deps{
		Shared: &service.Shared{
			Config: cfg, Settings: testkit.FixedSettings{Config: cfg}, Role: logs.StandaloneRole{},
			Log: log, Membership: testkit.FixedMembership{},
		},
		Positions: NewPositions(region), Workers: n, Control: n, Dead: &deadletters.Store{Logs: deadletters.NewLogs(func() *configs.Config { return cfg }, log)},
	})
	n.Tombstones = n.coord.Tombstones
	if saved, err := decodeStored(disk.file); err == nil {
		n.Positions.restore(saved)
	}
	for _, origin := range simRegions {
		for _, offset := range slices.Sorted(maps.Keys(n.logs[origin].records)) {
			n.Read(origin, n.logs[origin].records[offset].StoredAt(origin, offset))
		}
		n.HasRead(origin, n.logs[origin].last)
	}
	return n
}

func cloneLogs(all map[geo.Region]*simLog) map[geo.Region]*simLog {
	cloned := map[geo.Region]*simLog{}
	for origin, log := range all {
		cloned[origin] = &simLog{maps.Clone(log.records), log.last}
	}
	return cloned
}

func (n *simNode) disk() simDisk { return simDisk{cloneLogs(n.logs), n.Positions.Snapshot()} }

func (n *simNode) Logs() []*logs.Log                { return nil }
func (n *simNode) Find(geo.CommitLog) *logs.Log     { return &logs.Log{} }
func (n *simNode) Forget(func(control.Record) bool) {}

func (n *simNode) Ends(context.Context) (map[geo.Region]geo.Offset, error) { return nil, nil }

func (n *simNode) Prune(_ context.Context, _ []control.Kind, expired func(control.Record) bool) error {
	for origin, log := range n.logs {
		maps.DeleteFunc(log.records, func(at geo.Offset, r control.Record) bool { return expired(r.StoredAt(origin, at)) })
	}
	return nil
}

func (n *simNode) PutReliable(r control.Record, permit func(control.Record, geo.Offset) bool) <-chan struct{} {
	done := make(chan struct{})
	close(done)
	own := n.logs[n.Config.Region]
	var last control.Record
	var lastAt geo.Offset
	for at, known := range own.records {
		if known.Key == r.Key && at > lastAt {
			last, lastAt = known, at
		}
	}
	if permit == nil || permit(last, lastAt) {
		delete(own.records, lastAt)
		n.store(n.Config.Region, own.last+1, r)
	}
	return done
}

func (n *simNode) store(origin geo.Region, at geo.Offset, r control.Record) {
	n.logs[origin].records[at], n.logs[origin].last = r, at
	n.Read(origin, r.StoredAt(origin, at))
	n.HasRead(origin, at)
}

// replicate copies up to limit records of a control log from another node.
func (n *simNode) replicate(from *simNode, origin geo.Region, limit int) {
	source := from.logs[origin]
	for at := n.logs[origin].last + 1; at <= source.last && limit > 0; at++ {
		if r, present := source.records[at]; present {
			n.store(origin, at, r)
			limit--
		}
	}
}

// change creates a group, or deletes it.
func (n *simNode) change(name string, deleted bool) *group.Definition {
	g := definition(name, n.Positions.nextRevision(n.Positions.Definition(name)))
	g.Region, g.Life, g.Deleted = n.Config.Region, g.Revision, deleted
	r := n.newRecord(control.GroupDefined, g)
	r.Key = definitionKey(name)
	n.PutReliable(r, nil)
	return g
}

func (n *simNode) mustStep() {
	if err := n.step(n.t.Context()); err != nil {
		n.t.Fatal(err)
	}
}

func (n *simNode) existing() (names []string) {
	for _, g := range n.coord.existing() {
		names = append(names, g.Name)
	}
	return names
}

// settle lets the nodes replicate and complete several rounds.
func settle(nodes ...*simNode) {
	for range 12 {
		time.Sleep(leftoverInterval + time.Second)
		for _, n := range nodes {
			for _, from := range nodes {
				n.replicate(from, from.Config.Region, 1<<30)
			}
			n.mustStep()
		}
	}
}

// churn creates and deletes enough groups to start a round.
func (n *simNode) churn(prefix string) {
	for i := range expiryBatch {
		n.change(fmt.Sprint(prefix, i), false)
		n.change(fmt.Sprint(prefix, i), true)
	}
}

// Groups are created and deleted in any region, records arrive late, and nodes restart, lose their file or
// return to an old disk. No node may ever drop an existing group, and no deleted group may remain.
func TestExpiryNeitherDropsNorRevivesAGroup(t *testing.T) {
	seed := testkit.Seed(t)
	for run := range uint64(2) {
		synctest.Test(t, func(t *testing.T) { simulateExpiry(t, rand.New(rand.NewPCG(seed, run))) })
	}
}

func simulateExpiry(t *testing.T, random *rand.Rand) {
	nodes := newSimNodes(t)
	var oldDisks [3][]simDisk
	var live []string
	for i := range 3000 {
		time.Sleep(time.Duration(random.IntN(3)) * 100 * time.Millisecond)
		at := random.IntN(len(nodes))
		n := nodes[at]
		before := n.existing()
		switch action := random.IntN(200); {
		case action < 30:
			live = append(live, n.change(fmt.Sprint("G", i), false).Name)
		case action < 70 && len(live) > 5:
			if pick := random.IntN(len(live)); slices.Contains(before, live[pick]) {
				n.change(live[pick], true)
				live = slices.Delete(live, pick, pick+1)
			}
		case action < 170:
			origin := random.IntN(len(nodes))
			if origin != at {
				n.replicate(nodes[random.IntN(len(nodes))], simRegions[origin], 1+random.IntN(60))
			}
		case action < 197:
			n.mustStep()
		case action == 197:
			oldDisks[at] = append(oldDisks[at], n.disk())
		case action == 198:
			nodes[at] = startSimNode(t, simRegions[at], simDisk{logs: n.logs})
			before = nil
		case len(oldDisks[at]) > 0:
			nodes[at] = startSimNode(t, simRegions[at], oldDisks[at][random.IntN(len(oldDisks[at]))])
			nodes[at].replicate(n, simRegions[at], 1<<30) // recovery fetches the region's own log
			before = nil
		}
		for _, name := range before {
			if g := nodes[at].Positions.Definition(name); slices.Contains(live, name) && (g == nil || g.Deleted) {
				t.Fatalf("step %d: %s dropped the existing group %s", i, simRegions[at], name)
			}
		}
	}
	settle(nodes...)
	slices.Sort(live)
	for at, n := range nodes {
		if n.Positions.Horizon().Round == 0 {
			t.Fatalf("%s has no horizon", simRegions[at])
		}
		if held, _ := n.Positions.tombstones(); held >= expiryBatch || len(n.Positions.records) > held+len(live) {
			t.Errorf("%s keeps %d tombstones and the records of %d groups", simRegions[at], held, len(n.Positions.records))
		}
		restarted := startSimNode(t, simRegions[at], simDisk{logs: n.logs})
		if !slices.Equal(n.existing(), live) || !slices.Equal(restarted.existing(), live) {
			t.Errorf("%s has %v, and %v without its file; want %v", simRegions[at], n.existing(), restarted.existing(), live)
		}
	}
}

// A region that is down sends no report.
func TestTombstonesWaitForEveryRegion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newSimNodes(t)
		nodes[1].churn("JOB")
		settle(nodes[:2]...)
		time.Sleep(365 * 24 * time.Hour)
		settle(nodes[:2]...)
		if held, _ := nodes[0].Positions.tombstones(); held != expiryBatch || !slices.Equal(nodes[0].overdueReports(), simRegions[2:]) {
			t.Fatalf("%d tombstones wait for %v", held, nodes[0].overdueReports())
		}
		settle(nodes...)
		for _, n := range nodes {
			if held, _ := n.Positions.tombstones(); held != 0 {
				t.Errorf("%s keeps %d tombstones", n.Config.Region, held)
			}
		}
	})
}

// The file of an older version has no sources, and retention may have removed the records from an old backup.
func TestExpiredGroupInAnOldFileIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newSimNodes(t)
		old := []*group.Definition{nodes[0].change("JOB0", false), nodes[0].change("BILLING", false)}
		nodes[0].churn("JOB")
		settle(nodes...)
		file, _ := json.Marshal(stored{Definitions: old})
		nodes[1] = startSimNode(t, simRegions[1], simDisk{nodes[1].logs, file})
		settle(nodes...)
		if got := nodes[1].existing(); !slices.Equal(got, []string{"BILLING"}) {
			t.Errorf("got %v, want BILLING", got)
		}
	})
}

// An old disk may hold the position of an expired group, which must not apply to a new group of that name.
func TestNewGroupReplacesAnExpiredOneOfItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newSimNodes(t)
		nodes[0].churn("JOB")
		deleted := nodes[0].Positions.Definition("JOB0")
		settle(nodes...)
		if again := nodes[1].change("JOB0", false); !again.Newer(deleted) || again.Life <= deleted.Life {
			t.Errorf("%+v does not replace %+v", again, deleted)
		}
	})
}

// The offsets of a recreated control log lie within the horizon, and its region knows no revisions.
func TestGroupInARecreatedControlLogIsNotExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newSimNodes(t)
		nodes[2].churn("JOB")
		settle(nodes...)
		wiped := newSimNodes(t)[2]
		wiped.change("BILLING", false)
		nodes[0].HasRead("us-east", 0)
		nodes[0].store("us-east", 1, wiped.logs["us-east"].records[1])
		if got := nodes[0].existing(); !slices.Equal(got, []string{"BILLING"}) {
			t.Errorf("got %v, want BILLING", got)
		}
	})
}

func TestRegionReportsOnlyAfterItsOwnLogHasTheDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newSimNodes(t)
		nodes[1].change("BILLING", false)
		settle(nodes...)
		nodes[0].change("BILLING", true)
		nodes[0].churn("JOB")
		nodes[0].mustStep()
		nodes[1].replicate(nodes[0], "ap-south", 1<<30)
		nodes[1].mustStep()
		if _, missing := nodes[1].answers(1); slices.Contains(missing, "eu-west") {
			t.Fatal("eu-west has not reported")
		}
		for _, r := range nodes[1].logs["eu-west"].records {
			if g, err := group.Decode([]byte(r.Payload)); err == nil && !g.Deleted {
				t.Errorf("its control log still defines %s", g.Name)
			}
		}
	})
}

func TestPositionsOfExpiredGroupsAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newSimNodes(t)
		nodes[0].churn("JOB")
		settle(nodes...)
		nodes[0].Positions.AddProgress(PositionKey{Group: "JOB0", Part: "ORDERS@us-east"}, upTo(5, 0, "us-east")) // from an old disk
		for _, prefix := range []string{"A", "B"} {
			nodes[0].churn(prefix)
			settle(nodes...)
		}
		if left := nodes[0].Positions.Shares("JOB0"); len(left) > 0 {
			t.Errorf("got %+v, want none", left)
		}
	})
}
