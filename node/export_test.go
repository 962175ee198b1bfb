package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/broker/disk"
	"geomq/configs"
	"geomq/dedupe/ledger"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/geo/later"
	"geomq/geo/states"
	"geomq/mirror"
	"geomq/node/controllog"
	"geomq/node/ends"
	"geomq/node/logs"
)

// disks are what tests say of data folders.
var disks sync.Map

func init() {
	later.AskAfter, later.AskPause = 300*time.Millisecond, 500*time.Millisecond
	measureDisk = func(folder string) (disk.Usage, error) {
		if said, ok := disks.Load(folder); ok {
			return said.(disk.Usage), nil
		}
		return disk.Usage{Free: 1 << 40, Total: 1 << 40}, nil
	}
}

// SetFree has the node's disk be free to so many percent, from the next look on.
func SetFree(folder string, percent uint64) {
	disks.Store(folder, disk.Usage{Free: percent << 30, Total: 100 << 30})
}

// Broker is the node's, for what only a broken one would do.
func (n *Node) Broker() *broker.Broker { return n.broker }

// Orders gives orders as the admin API does.
func (n *Node) Orders() Backend { return n.backend() }

// Backend is what a node's admin API asks.
type Backend = backend

// Decide has the node know of a decision about a region.
func (n *Node) Decide(s states.Standing) { n.decisions.Take(s) }

// RecordQueues has a log of the region spread in another way, and dies before anything
// comes of it.
func (n *Node) RecordQueues(ctx context.Context, log geo.LogName, s geo.Spread) error {
	now, _ := n.queues.Known(log, n.cfg.Region)
	next := now.Next(s)
	_, err := n.records.Generations.Put(ctx, next.Key(), next.Encode())
	return err
}

// Rest runs work while the log's link rests.
func (n *Node) Rest(ctx context.Context, id geo.CommitLog, work func() error) error {
	for _, d := range n.duties.all() {
		if d.ID == id {
			return d.copy.Pause(ctx, func(context.Context) error { return work() })
		}
	}
	return broker.ErrNoLog
}

// Event writes a record into the region's control log.
func (n *Node) Event(r control.Record) { n.events.Record(r) }

// Learn reads a control log as its writer does, and returns how many keys it has.
func (n *Node) Learn(ctx context.Context, region geo.Region) (int, error) {
	held, err := n.store.Lookup(ctx, geo.ControlLog(region))
	if err != nil {
		return 0, err
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return 0, err
	}
	keys := map[string]bool{}
	for e, err := range (controllog.Stored{Stored: held}).Entries(ctx, extent.Range()) {
		if err != nil {
			return 0, err
		}
		r, err := control.Decode(e.Body)
		if err != nil {
			return 0, err
		}
		keys[r.Key] = true
	}
	return len(keys), nil
}

// RecordDeletion records a deletion and removes nothing, as a crash would leave it.
func (n *Node) RecordDeletion(ctx context.Context, id geo.CommitLog, d geo.Deletion) error {
	return n.records.Deletions.Record(ctx, id, d)
}

// Keep puts an entry of a log into the node's ledger.
func (n *Node) Keep(ctx context.Context, log geo.CommitLog, e entry.Entry) error {
	return n.records.Ledger.Put(ctx, ledger.Record{Log: log, Entry: e, Found: n.cfg.Region, Reason: "a test keeps it", At: time.Now()})
}

// PublishAgain publishes an entry of the ledger and does not take note of it.
func (n *Node) PublishAgain(ctx context.Context, id string) (admin.Republished, error) {
	record, err := n.records.Ledger.Show(ctx, id)
	if err != nil {
		return admin.Republished{}, err
	}
	log, err := n.ledger.Own(geo.CommitLog{Log: record.Log.Log, Queue: record.Log.Queue, Origin: n.cfg.Region}.Stream())
	if err != nil {
		return admin.Republished{}, err
	}
	return n.ledger.PublishAgain(ctx, log, &record)
}

// Held are the entries of a log, without when this node stored them.
func (n *Node) Held(ctx context.Context, id geo.CommitLog) (all []entry.Entry, err error) {
	held, err := n.store.Lookup(ctx, id)
	if err != nil {
		return nil, err
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return nil, err
	}
	for e, err := range logs.Entries(ctx, held, extent.Range()) {
		if err != nil {
			return nil, err
		}
		own := e.Clone()
		own.Kept = 0
		all = append(all, own)
	}
	return all, nil
}

// Promised is the first offset at which a new epoch of an own log could begin if
// its tail was lost now; 0 while it has no note.
func (n *Node) Promised(id geo.CommitLog) geo.Offset {
	note, ok := n.folder.Notes.Note(id.Stream())
	if !ok {
		return 0
	}
	return note.Ceiling + ends.Margin + 1
}

// Replica is what a link writes to.
func (n *Node) Replica(ctx context.Context, id geo.CommitLog) (mirror.Replica, error) {
	return n.store.Open(ctx, id)
}

// Whole tells whether it is written down that no entry in the middle of a replica is
// missing, and else why one may be.
func (n *Node) Whole(id geo.CommitLog) (bool, string) { return n.folder.Mark.TailSafe(id.Stream()) }

// Forget drops what is kept beside a replica, as the first step of making it anew.
func (n *Node) Forget(ctx context.Context, id geo.CommitLog) error { return n.records.Forget(ctx, id) }

// HalfPause begins to pause a group's consumer: its members wait, and the broker has heard of nothing.
func (n *Node) HalfPause(id geo.CommitLog, group string) error {
	log, err := n.broker.Lookup(context.Background(), id)
	if err != nil {
		return err
	}
	over, cancel := context.WithCancel(context.Background())
	cancel()
	if err := log.PauseConsumer(over, group); !errors.Is(err, context.Canceled) {
		return fmt.Errorf("the broker has heard of it: %w", err)
	}
	return nil
}

// Master is who is master of the region, as far as this node knows.
func (n *Node) Master() geo.Region { return geo.Region(n.master.Master()) }

// LinkPassword is that of the deployment's links.
func (n *Node) LinkPassword() string { return broker.LinkPassword(n.secret()) }

// LinkPasswordOf is what a link shows whose node has a gossip key.
func LinkPasswordOf(key configs.GossipKey) string {
	all, err := secrets(&configs.Config{Gossip: configs.Gossip{Key: key}})
	if err != nil {
		panic(err)
	}
	return broker.LinkPassword(all[0])
}

// Definition returns the group of that name, or nil.
func (n *Node) Definition(name string) *group.Definition { return n.positions.Definition(name) }
