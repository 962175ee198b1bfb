package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// replyTimeout is the time after which the leaders that have not replied count as unreachable, and their cached state is used.
const replyTimeout = 300 * time.Millisecond

// Inventory lists a cluster's logs as one broker sees them.
type Inventory struct {
	name    string
	api     *jsapi.Client
	cache   stateCache
	reports ReportSource
	store   *logstore.Store
	roster  *Roster // nil for a standalone broker
}

// ReportSource returns the latest report of a log's leader, and whether a broker's disk is stalled. *Reports implements it.
type ReportSource interface {
	Of(geo.CommitLog) Report
	Stalled(broker string) bool
}

// NewInventory returns the Inventory of the named broker. roster is nil for a standalone broker.
func NewInventory(name string, api *jsapi.Client, store *logstore.Store, roster *Roster, reports ReportSource) *Inventory {
	return &Inventory{name: name, api: api, store: store, roster: roster, reports: reports}
}

// Held is a snapshot of one CommitLog in a cluster.
type Held struct {
	ID     geo.CommitLog
	Role   logdef.Role
	Extent geo.Extent
	// Subjects is the number of distinct subjects among the stored entries.
	Subjects uint64
	// Leader is the broker that leads the log, or empty if there is none.
	Leader string
	// Copies lists the brokers' copies, the leader's first.
	Copies []Copy
	// Fenced is set if producers cannot write the log.
	Fenced bool
	// Spread is the queue assignment recorded in an origin.
	Spread geo.Spread
	// Topics are the topics that an origin captures. A fenced origin has none.
	Topics []geo.Topic
	// Retired is the reason why an origin is permanently closed. See CommitLog.SetRetired.
	Retired string
	// Taking is the reason why an origin is closed until a migration completes. See CommitLog.SetTaken.
	Taking string
	// Silent is zero while the log's leader responds, and otherwise the time of its last response. The other fields
	// date from that time, or are empty if it has never responded.
	Silent   time.Time
	lastSeen time.Time
}

// Agrees reports whether a quorum of the log's copies is online.
func (h *Held) Agrees() bool {
	offline := 0
	for _, c := range h.Copies {
		if c.Offline {
			offline++
		}
	}
	return offline == 0 || 2*offline < len(h.Copies)
}

// CommitLogs lists the cluster's logs, sorted by stream name. It takes about 300 ms longer if a log's leader does not
// respond.
func (v *Inventory) CommitLogs(ctx context.Context) ([]Held, error) {
	if !v.api.Standalone {
		return v.queryLeaders(ctx)
	}
	if err := v.store.Behind(); err != nil { // a store that is not running would list no logs
		return nil, fmt.Errorf("list the logs of %s: %w", v.api.Cluster, err)
	}
	var held []Held
	for _, id := range v.store.Names() {
		info, err := v.store.Info(ctx, id)
		if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
			continue // deleted in the meantime
		}
		if err != nil {
			return nil, fmt.Errorf("list the logs of %s: %w", v.api.Cluster, err)
		}
		if h, ok := v.heldBy(info); ok {
			held = append(held, h)
		}
	}
	return held, nil
}

// heldBy converts a stream info. It returns false if the stream is not a log.
func (v *Inventory) heldBy(info *server.StreamInfo) (Held, bool) {
	role, isLog := logdef.RoleOf(&info.Config)
	id, err := geo.ParseCommitLog(info.Config.Name)
	if err != nil || !isLog {
		return Held{}, false
	}
	spread, _ := logdef.SpreadOf(&info.Config) // an invalid value is rejected when the log is opened
	return Held{ID: id, Role: role, Extent: logdef.Extent(info), Leader: Leader(info, v.name), Copies: Copies(info, v.name), Spread: spread,
		Topics: logdef.TopicsOf(&info.Config), Retired: info.Config.Metadata[logdef.RetiredKey], Taking: info.Config.Metadata[logdef.MigrationFenceKey],
		Fenced: role == logdef.Origin && logdef.IsFenced(&info.Config), lastSeen: time.Now(),
		Subjects: uint64(info.State.NumSubjects)}, true
}

// stateCache holds the last reported state of each log. The zero value is empty.
type stateCache struct {
	mu   sync.Mutex // guards the fields below
	at   time.Time  // time of the last query
	logs map[geo.CommitLog]Held
}

// timeout returns how long to wait for leaders. Without a recent query, a single request decides, so a busy leader gets
// more time.
func (h *stateCache) timeout() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.at) > LeaderTimeout {
		return LeaderTimeout
	}
	return replyTimeout
}

// queryLeaders asks each broker for the logs that it leads.
func (v *Inventory) queryLeaders(ctx context.Context) ([]Held, error) {
	ctx, cancel := context.WithTimeout(ctx, v.cache.timeout())
	defer cancel()
	led, silent, err := v.store.Infos(ctx)
	if err != nil {
		return nil, fmt.Errorf("query the logs of %s: %w", v.api.Cluster, err)
	}
	var existing []geo.CommitLog
	infos := map[string]*server.StreamInfo{}
	add := func(stream string, info *server.StreamInfo) {
		if id, err := geo.ParseCommitLog(stream); err == nil { // otherwise it is a view
			existing = append(existing, id)
			infos[stream] = info
		}
	}
	for _, info := range led {
		add(info.Config.Name, info)
	}
	for _, id := range silent {
		add(id.Stream(), v.store.CopyInfo(id))
	}
	return v.merge(existing, infos), nil
}

// merge updates the cache from infos and returns all existing logs, with cached state for those whose leader did not
// respond.
func (v *Inventory) merge(existing []geo.CommitLog, infos map[string]*server.StreamInfo) []Held {
	v.cache.mu.Lock()
	defer v.cache.mu.Unlock()
	all := make(map[geo.CommitLog]Held, len(existing))
	for _, id := range existing {
		held, isLog := v.cache.logs[id], true
		info := infos[id.Stream()]
		fromLeader := info != nil && jsapi.Led(info)
		// A follower's info may be older than the cache, so it is used only for a log that is not cached.
		cached := held.Role != ""
		if fromLeader || (info != nil && !cached) {
			held, isLog = v.heldBy(info)
		}
		held.ID = id
		switch {
		case fromLeader:
		case held.Role != "" && v.hasLeader(held):
			held.Silent = time.Time{}
		case held.Silent.IsZero():
			if report := v.reports.Of(id); report.At.After(held.lastSeen) {
				held.lastSeen, held.Extent.Last = report.At, report.End
			}
			held.Silent = cmp.Or(held.lastSeen, time.Now())
		}
		if isLog {
			all[id] = held
		}
	}
	v.cache.logs, v.cache.at = all, time.Now()
	return slices.SortedFunc(maps.Values(all), func(a, b Held) int { return cmp.Compare(a.ID.Stream(), b.ID.Stream()) })
}

// hasLeader reports whether a log has a leader, although that has not answered in time.
func (v *Inventory) hasLeader(h Held) bool {
	return v.store.Leads(h.ID) || v.reports.Of(h.ID).Recent()
}

// Term returns the Raft term of this broker's copy of a log, or 0 if it has no copy or the only one.
func (v *Inventory) Term(h Held) uint64 { return v.store.CopyTerm(h.ID) }

// Keeps reports whether this broker has files of a log, even if it cannot serve it yet.
func (v *Inventory) Keeps(id geo.CommitLog) bool { return v.store.Keeps(id) }

// OwnCopies returns the extent of this broker's copy of each log, which may lag behind the leader's.
func (v *Inventory) OwnCopies() map[geo.CommitLog]geo.Extent {
	copies := map[geo.CommitLog]geo.Extent{}
	for _, id := range v.store.Parts() {
		_, err := geo.ParseCommitLog(id.Stream()) // it fails for a view
		if info := v.store.CopyInfo(id); err == nil && info != nil {
			copies[id] = logdef.Extent(info)
		}
	}
	return copies
}
