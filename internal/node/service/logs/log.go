package logs

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/sys"
	"geomq/mirror"
)

// ViewRegion takes the place of the origin in the name of a log's merged view. It is not a valid region name.
const ViewRegion = geo.Region("all")

// Log is a node's handle for one CommitLog, shared by the node's features.
type Log struct {
	ID      geo.CommitLog
	Config  configs.Log // as configured at the start, without Regions; see Current
	Region  geo.Region  // the local region
	Store   *Store
	Logger  *slog.Logger
	Gate    *Gate               // the reasons for which publishing is blocked
	DataDir *checkpoint.DataDir // shutdown marker and checkpoints
	// Link replicates the log from elsewhere. It is nil if this node is always the origin.
	Link *mirror.Link
	// Querier queries other regions, and individual nodes by name.
	Querier mirror.Querier
	Events  Recorder

	// Pinned indicates that only one of the region's brokers stores the log.
	Pinned bool

	Master atomic.Bool // this node is the elected master and writes the log
	Leads  atomic.Bool // whether this node is the log's leader; may be stale

	mu           sync.Mutex // guards the fields below
	stream       *broker.CommitLog
	state        State
	current      *configs.Log // nil until Reconfigure is called
	reconfigured sys.Notifier
}

// State is a node's view of a log, as shown in its status.
type State struct {
	Open       bool           // at the origin: producers may write, unless fenced
	Fenced     string         // why an open log accepts no writes
	Err        error          // why recovery failed
	Recovery   *api.Opening   // at the origin, until recovery is complete
	New        bool           // during recovery: no reachable region knows of a message
	Began      time.Time      // when recovery started
	Migration  *api.Migration // progress of the migration of an existing stream
	Incomplete string         // human-readable: what recovery could not complete
	Home       string         // the stream's last known leader
	DownBroker string         // the broker with the only copy, while it is unreachable
}

// State returns the current state.
func (l *Log) State() State {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state
}

// Update modifies the state atomically.
func (l *Log) Update(to func(*State)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	to(&l.state)
}

// IsOrigin reports whether producers write to this node's copy. A slave replicates its own region's logs through a
// link.
func (l *Log) IsOrigin() bool { return l.Link == nil || l.Master.Load() }

// IsOwn reports whether the log belongs to this region.
func (l *Log) IsOwn() bool { return l.ID.Origin == l.Region }

// Opened reports whether the log may be written and served.
func (l *Log) Opened() bool { return l.State().Open }

// SetStream sets the log's stream.
func (l *Log) SetStream(stream *broker.CommitLog) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stream = stream
}

// Stored returns the stream of a log that this node has opened as its origin.
func (l *Log) Stored() Stored {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Store.Of(l.stream)
}

// Lookup queries the broker for the log's current stream.
func (l *Log) Lookup(ctx context.Context) (Stored, error) { return l.Store.Lookup(ctx, l.ID) }

// Reconfigure applies the log's settings after a reload or a membership change.
func (l *Log) Reconfigure(config configs.Log) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.current = &config
	l.reconfigured.Notify()
}

// Reconfigured returns a channel that is closed by the next call of Reconfigure.
func (l *Log) Reconfigured() <-chan struct{} { return l.reconfigured.Receive() }

// Current returns the log's current settings, which must not be modified.
func (l *Log) Current() *configs.Log {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.current == nil {
		return &l.Config
	}
	return l.current
}

// Regions returns the regions that hold the log now.
func (l *Log) Regions() []geo.Region { return l.Current().Regions }

// OtherRegions returns the other regions that hold the log.
func (l *Log) OtherRegions() []geo.Region {
	return slices.DeleteFunc(slices.Clone(l.Regions()), func(r geo.Region) bool { return r == l.Region })
}

// NoOrigin reports whether the region that wrote the log was removed from the deployment or from the log's regions.
// Nobody appends to such a log, and its replicas maintain each other.
func (l *Log) NoOrigin() bool { return !l.IsOwn() && !slices.Contains(l.Regions(), l.ID.Origin) }

// Event records the log's current state in the control log, replacing the previous record of that kind.
func (l *Log) Event(kind control.Kind, text string) {
	l.Events.Record(control.Record{Kind: kind, Key: l.Key(kind), Log: l.ID.Stream(), Text: text})
}

// Key returns the control log key for the log's state in this region.
func (l *Log) Key(kind control.Kind) string {
	return string(kind) + "/" + l.ID.Stream() + "/" + string(l.Region)
}

// EpochEvent returns the event that reports a new epoch of a region's own log, and the offsets that are known to have had messages before it.
func EpochEvent(log geo.CommitLog, epoch geo.Epoch, text string, lost ...geo.Range) control.Record {
	return control.Record{
		Kind: control.LogEpoch, Key: fmt.Sprintf("%s/%s/%s/%d", control.LogEpoch, log.Stream(), log.Origin, epoch.Number),
		Log: log.Stream(), Epoch: epoch.Number, Offset: epoch.First - 1, Text: text,
		Gap: control.Encode(control.Gap{Skipped: geo.Range{First: epoch.PrevEnd + 1, Last: epoch.First - 1}, Lost: lost}),
	}
}

// Denied reports whether the holder refuses to replicate the log to this region although it is configured here.
//
// A slave's link may have been denied just before its node became master, and then keeps that state. So it does not count.
func (l *Log) Denied() bool {
	return !l.IsOwn() && l.Link != nil && l.Link.BriefStatus().Cause == mirror.CauseDenied
}

// ConsumerRegions returns the regions that can process the log's messages.
func (l *Log) ConsumerRegions() []geo.Region {
	if l.Denied() {
		return l.OtherRegions()
	}
	return l.Regions()
}

// Task returns the background task of that name for this log.
func (l *Log) Task(name string) sys.Task { return sys.Task{Name: name, Log: l.ID.Stream()} }
