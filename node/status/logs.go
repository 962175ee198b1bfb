package status

import (
	"cmp"
	"strings"
	"sync"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/geo"
	"geomq/mirror"
	"geomq/node/logs"
)

// Log is a log as its node's status shows it, with what jobs know of it.
type Log struct {
	*logs.Log
	Queue Queue
	Copy  Copy
	Tuner Tuner
	// Problem says why the log could not be opened or does not go on, Undone what was left undone
	// of it for people, and Note what the configuration had better say of it; or nothing.
	Problem, Undone, Note func() string
	// Waiting is what waits in the log for later, nil where none does.
	Waiting func() *admin.Waiting
	// Late tells whether the log came while the node was running, which doesn't wait for it.
	Late func() bool

	mu   sync.Mutex // guards seen
	seen seen
}

// Queue is a log as one of its region's queues.
type Queue interface {
	// Label tells the queue from others of its log.
	Label() string
	// Spread is how the log is spread now, and Former tells whether it has no such queue any more.
	Spread() geo.Spread
	Former() bool
	// BrokerAway tells whether the one broker that keeps the queue can't be reached.
	BrokerAway() bool
}

// Copy is a log as this node keeps it.
type Copy interface {
	// Waits says why the link does not run, for people and for programs, and since when; nothing
	// where it may.
	Waits() (why, cause string, since time.Time)
	// ShowScrub adds how far blocks have been read again.
	ShowScrub(*admin.Log)
}

// Tuner adds what the log's link goes by, and what holds it back.
type Tuner interface {
	Show(link *admin.Link, flow mirror.Flow)
}

// logs describes some, by what the broker says of those that it lists.
func (k *Keeper) logs(shown []*Log, listed []broker.Held, unknown bool) (all []admin.Log) {
	held := make(map[geo.CommitLog]broker.Held, len(listed))
	for _, h := range listed {
		held[h.ID] = h
	}
	lost := k.Records.Counts.Counted()
	for _, l := range shown {
		log := k.describe(l)
		if sum, ok := lost[l.ID]; ok {
			log.Ledger = &admin.LedgerCount{Entries: sum.Entries, Open: sum.Entries - sum.Republished}
			if k.Logs.Broker.Elects() {
				log.Ledger.Nodes = []string{k.Logs.Node}
			}
		}
		log.Unknown = unknown
		if now, ok := held[l.ID]; ok {
			log.Unknown = now.Role == ""
			log = k.measure(l, log, now)
			log.Copies, log.Term = k.Copies(now), k.Broker.Term(now)
		}
		k.Lead.Show(l.Log, &log)
		all = append(all, log)
	}
	return all
}

// describe says of a log what is known without asking the broker.
func (k *Keeper) describe(l *Log) admin.Log {
	role, state := admin.RoleReplica, admin.LogWaiting
	if l.IsOwn() {
		role = admin.RoleOrigin
	}
	if logs.IsConflict(l.Now().Err) {
		state = admin.LogConflict
	}
	log := admin.Log{
		Log: l.ID.Log, Queue: l.Queue.Label(), Origin: l.ID.Origin, Region: k.Logs.Region, Role: role,
		Stream: l.ID.Stream(), Topics: l.Config.Topics, Regions: l.Config.Regions, First: 1,
		Mode: string(l.Config.Mode), Flush: string(l.Config.Flush), Replicas: k.Logs.CopiesOf(l.Config),
		State: state, Problem: l.Problem(),
	}
	if l.IsOwn() && !l.ID.Control() && l.ID == l.Queue.Spread().CommitLogs(l.ID.Log, l.ID.Origin)[0] {
		log.Note = l.Note()
	}
	if left := cmp.Or(l.Now().Undone, l.Undone()); left != "" {
		log.Problem = left
	}
	now := l.Now()
	log.Opening, log.Fenced, log.Taking, log.Waiting = now.Opening, now.Fenced, now.Taking, l.Waiting()
	return log
}

// measure adds what the broker says, or what it said last.
func (k *Keeper) measure(l *Log, log admin.Log, held broker.Held) admin.Log {
	extent := held.Extent
	log.First, log.Last, log.Entries, log.Bytes = extent.First, extent.Last, extent.Entries, extent.Bytes
	log.LastTime, log.Epoch, log.Epochs = extent.LastTime, extent.Epochs.Latest().Number, extent.Epochs
	log.Holes = extent.Range().Len() - min(extent.Entries, extent.Range().Len())
	if log.State == admin.LogWaiting && l.Now().Away == "" {
		if why := k.Standstill(held); why != "" {
			log.Problem = why
		} else if log.State = l.state(held.Fenced); log.State == admin.LogFenced && held.Retired != "" {
			log.State = admin.LogRetired
		} else if log.State == admin.LogFenced && held.Taking != "" {
			log.State, log.Problem = admin.LogTaking, ""
		}
	}
	if log.State == admin.LogOpen && log.Fenced != "" { // who leads it now has let producers in again
		log.Problem, log.Fenced = strings.TrimPrefix(log.Problem, log.Fenced), ""
	}
	if !l.IsOwn() && l.Leads.Load() { // of a slave's copy the master's clients notice nothing
		if s := l.Link.Status(); s.State == mirror.StateHalted {
			log.State, log.Problem = admin.LogHalted, s.Reason
		}
	}
	seen := l.looked()
	log.SealedTo, log.Deletions, log.Gaps = seen.sealed, seen.deletions, seen.gaps
	l.Copy.ShowScrub(&log)
	return log
}

// state is that of a log whose stream is there, and may be fenced.
func (l *Log) state(fenced bool) admin.LogState {
	switch {
	case !l.IsOrigin():
		return admin.LogOpen
	case !l.Opened():
		return admin.LogOpening
	case l.Queue.Former():
		return admin.LogClosed
	case fenced && !l.ID.Control():
		return admin.LogFenced
	}
	return admin.LogOpen
}
