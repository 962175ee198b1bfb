package logs

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/mirror"
	"geomq/node/gate"
	"geomq/node/marks"
)

// ViewRegion stands where an origin does in the name of a log's merged view. No region can be
// called so.
const ViewRegion = geo.Region("all")

// Log is one CommitLog as this node has it: what the jobs of a node are given.
type Log struct {
	ID     geo.CommitLog
	Config configs.Log // as the configuration has it
	Region geo.Region  // where this node is
	Store  *Store
	Logger *slog.Logger
	Gate   *gate.Gate    // why its producers are kept out
	Folder *marks.Folder // what it remembers over a crash of the logs' ends
	// Link copies the log from elsewhere; nil where this node is always its origin.
	Link *mirror.Link
	// Asker asks other regions, and nodes by their names.
	Asker mirror.Asker
	// Record writes into the region's control log.
	Record func(control.Record) (written <-chan struct{})

	// Pinned says that of the region's several brokers one keeps the log alone.
	Pinned bool

	Master atomic.Bool // of brokers that elect one, this node is it, and writes the log
	Leads  atomic.Bool // this node does the log's work, as far as it knows

	mu     sync.Mutex // guards what follows
	stream *broker.CommitLog
	state  State
}

// State is what a node knows of a log, and shows of it.
type State struct {
	Open    bool           // at the origin: producers may write, but for a fence
	Fenced  string         // why an open log takes nothing
	Err     error          // why it could not be opened
	Opening *admin.Opening // at the origin, until the log is open
	Began   time.Time      // when the opening began
	Taking  *admin.Taking  // how far the origin is with a stream that it takes over
	Undone  string         // what the opening has left undone, for people
	Home    string         // the broker that leads the stream, as last heard of
	Away    string         // the broker that alone keeps the log, while it can't be reached
}

// Now is the state at this moment.
func (l *Log) Now() State {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state
}

// Change has the state be another one, in one go.
func (l *Log) Change(to func(*State)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	to(&l.state)
}

// IsOrigin tells whether this node's is the copy that producers write. A slave has its
// region's own logs by a link.
func (l *Log) IsOrigin() bool { return l.Link == nil || l.Master.Load() }

// IsOwn tells whether the log is this region's.
func (l *Log) IsOwn() bool { return l.ID.Origin == l.Region }

// Opened tells whether the log may be written and served.
func (l *Log) Opened() bool { return l.Now().Open }

// Use has the log be that stream from now on.
func (l *Log) Use(stream *broker.CommitLog) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stream = stream
}

// Stored is the stream of a log that this node has opened as its origin.
func (l *Log) Stored() Stored {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Store.Of(l.stream)
}

// Lookup asks for the log's stream as it is now, whoever has made it.
func (l *Log) Lookup(ctx context.Context) (Stored, error) { return l.Store.Lookup(ctx, l.ID) }

// OtherRegions are those that hold the log, too.
func (l *Log) OtherRegions() []geo.Region {
	return slices.DeleteFunc(slices.Clone(l.Config.Regions), func(r geo.Region) bool { return r == l.Region })
}

// Event records what the log is doing now, in place of what it did before.
func (l *Log) Event(kind control.Kind, text string) {
	l.Record(control.Record{Kind: kind, Key: l.Key(kind), Log: l.ID.Stream(), Text: text})
}

// Key names the state of the log in this region.
func (l *Log) Key(kind control.Kind) string {
	return string(kind) + "/" + l.ID.Stream() + "/" + string(l.Region)
}

// Denied tells whether this region is refused the log, though its configuration names it.
func (l *Log) Denied() bool { return l.Link != nil && l.Link.Status().Cause == mirror.CauseDenied }

// Workers are the regions that can do the log's work.
func (l *Log) Workers() []geo.Region {
	if l.Denied() {
		return l.OtherRegions()
	}
	return l.Config.Regions
}
