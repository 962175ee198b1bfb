package status

import (
	"cmp"
	"strings"
	"sync"
	"time"

	"geomq/broker/cluster"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// Log is a log with the sources of its status.
type Log struct {
	*logs.Log
	Queue  Queue
	Copy   Copy
	Tuner  Tuner
	Worker Worker

	mu   sync.Mutex // guards seen
	seen details
}

// Worker reports the state of the tasks that run for a log.
type Worker interface {
	// Problem returns why the log is not open or is stalled, StuckWork any pending work that needs an operator, and
	// Advice a suggested configuration change. Each returns "" if there is none.
	Problem() string
	StuckWork() string
	Advice() string
	// Delayed returns the log's delayed messages, or nil.
	Delayed() *api.Waiting
	// Confirmation returns the state of the option confirm, or nil.
	Confirmation() *api.Confirmation
	// AddedAtRuntime reports whether the log was added after startup, in which case readiness does not depend on it.
	AddedAtRuntime() bool
}

// Queue provides a log's queue state.
type Queue interface {
	// Label identifies the queue within its log.
	Label() string
	// Spread returns the log's current layout. Former reports whether the queue was removed from it.
	Spread() geo.Spread
	Former() bool
	// BrokerDown reports whether the queue's only broker is unreachable.
	BrokerDown() bool
}

// Copy provides the state of the local copy of a log.
type Copy interface {
	// WaitReason returns why the link is not running, as text and as a cause, and since when. why is "" if it may run.
	WaitReason() (why, cause string, since time.Time)
	// ShowScrub adds the scrub progress.
	ShowScrub(*api.Log)
}

// Tuner adds a link's settings and bottlenecks.
type Tuner interface {
	Show(link *api.Link, flow mirror.Flow)
}

// logs describes the shown logs, using the broker's listing.
func (c *Collector) logs(shown []*Log, listed []cluster.Held, unknown bool) (all []api.Log) {
	held := make(map[geo.CommitLog]cluster.Held, len(listed))
	for _, h := range listed {
		held[h.ID] = h
	}
	lost := c.Records.Counts.Counted()
	for _, l := range shown {
		log := c.describe(l)
		if sum, ok := lost[l.ID]; ok {
			log.Ledger = &api.LedgerCount{Entries: sum.Entries, Open: sum.Entries - sum.Republished}
			if owner := c.Role.LedgerOwner(); owner != "" {
				log.Ledger.Nodes = []string{owner}
			}
		}
		log.Unknown = unknown
		if now, ok := held[l.ID]; ok {
			log.Unknown = now.Role == ""
			log = c.measure(l, log, now)
			log.Copies, log.Term = c.Placement.Describe(now), c.Broker.Term(now)
		}
		c.Role.Show(l.Log, &log)
		all = append(all, log)
	}
	return all
}

// configured returns the part of a log's status that follows from its configuration.
func (c *Collector) configured(l *Log) api.Log {
	role := api.RoleReplica
	if l.IsOwn() {
		role = api.RoleOrigin
	}
	return api.Log{
		Log: l.ID.Log, Queue: l.Queue.Label(), Origin: l.ID.Origin, Region: c.Config.Region, Role: role,
		Stream: l.ID.Stream(), Topics: l.Current().Topics, Regions: l.Regions(), NoOrigin: l.NoOrigin(), First: 1,
		Mode: string(l.Config.Mode), Flush: string(c.Configured.FlushOf(l.Config)), Replicas: c.Configured.CopiesOf(l.Config),
		State: api.LogWaiting,
		Retention: api.Retention{
			MaxAgeSeconds: l.Config.Retention.MaxAge.Seconds(), MaxBytes: uint64(l.Config.Retention.MaxBytes), MaxEntries: l.Config.Retention.MaxEntries,
			Hard: l.Config.Retention.Hard,
		},
	}
}

// describe returns the part of a log's status that needs no broker request.
func (c *Collector) describe(l *Log) api.Log {
	log := c.configured(l)
	log.Problem = l.Worker.Problem()
	if logs.IsConflict(l.State().Err) {
		log.State = api.LogConflict
	}
	if l.IsOwn() && !l.ID.Log.Internal() && l.ID == l.Queue.Spread().CommitLogs(l.ID.Log, l.ID.Origin)[0] {
		log.Note = l.Worker.Advice()
	}
	if left := cmp.Or(l.State().Incomplete, l.Worker.StuckWork()); left != "" {
		log.Problem = left
	}
	state := l.State()
	log.Opening = state.Recovery
	log.Fenced = state.Fenced
	log.Taking = state.Migration
	log.Waiting = l.Worker.Delayed()
	log.Confirm = l.Worker.Confirmation()
	return log
}

// measure adds the broker's current or last known state.
func (c *Collector) measure(l *Log, log api.Log, held cluster.Held) api.Log {
	extent := held.Extent
	log.First = extent.First
	log.Last = extent.Last
	log.Entries = extent.Entries
	log.Bytes = extent.Bytes
	log.LastTime = extent.LastTime
	log.Epoch = extent.Epochs.Latest().Number
	log.Epochs = extent.Epochs
	log.Subjects = held.Subjects
	log.Holes = extent.Range().Len() - min(extent.Entries, extent.Range().Len())
	if log.State == api.LogWaiting && l.State().DownBroker == "" {
		if why := c.Placement.StallReason(held); why != "" {
			log.Problem = why
		} else {
			log.State = l.state(held.Fenced)
			switch {
			case log.State == api.LogFenced && held.Retired != "":
				log.State = api.LogRetired
			case log.State == api.LogFenced && held.Taking != "":
				log.State, log.Problem = api.LogMigrating, ""
			}
		}
	}
	if log.State == api.LogOpen && log.Fenced != "" { // the current leader has unfenced it
		log.Problem, log.Fenced = strings.TrimPrefix(log.Problem, log.Fenced), ""
	}
	if !l.IsOwn() && l.Leads.Load() { // a halted slave copy does not affect the master's clients
		if s := l.Link.Status(); s.State == mirror.StateHalted {
			log.State, log.Problem = api.LogHalted, s.Reason
		}
	}
	seen := l.cached()
	log.SealedTo = seen.sealed
	log.Deletions = seen.deletions
	log.Gaps = seen.gaps
	l.Copy.ShowScrub(&log)
	return log
}

// state returns the state of a log whose stream exists.
func (l *Log) state(fenced bool) api.LogState {
	switch {
	case !l.IsOrigin():
		return api.LogOpen
	case !l.Opened():
		return api.LogOpening
	case l.Queue.Former():
		return api.LogClosed
	case fenced && !l.ID.Control():
		return api.LogFenced
	}
	return api.LogOpen
}
