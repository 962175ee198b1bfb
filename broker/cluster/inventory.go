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

	"geomq/broker/log/logstore"
	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// JetStream's stream list takes four seconds if the only broker of a stream has died and the server has not noticed
// yet. In a cluster the leaders are therefore queried individually and concurrently, and cached state is used for those
// that do not respond.

const (
	// replyTimeout is the time without any reply after which the remaining leaders count as unreachable.
	replyTimeout = 300 * time.Millisecond
	// namesTimeout limits the wait for the meta leader, which may be the dead broker, before the cached names are used.
	namesTimeout = 150 * time.Millisecond
)

// Inventory lists a cluster's logs as one broker sees them.
type Inventory struct {
	name    string
	api     *jsapi.Client
	stale   *datadir.StaleDirs
	cache   stateCache
	reports ReportSource
	store   *logstore.Store // nil if the logs are JetStream's streams
	roster  *Roster         // nil without a store or a cluster
}

// ReportSource returns the latest report of a log's leader, and whether a broker's disk is stalled. *Reports implements it.
type ReportSource interface {
	Of(geo.CommitLog) Report
	Stalled(broker string) bool
}

// NewInventory returns the Inventory of the named broker. Directories to remove before its next start are added to stale.
func NewInventory(name string, api *jsapi.Client, stale *datadir.StaleDirs, reports ReportSource) *Inventory {
	return &Inventory{name: name, api: api, stale: stale, reports: reports}
}

// Held is a snapshot of one CommitLog in a cluster.
type Held struct {
	ID     geo.CommitLog
	Role   streams.Role
	Extent geo.Extent
	// Subjects is the number of distinct subjects among the stored entries.
	Subjects uint64
	// Leader is the server that leads the stream, or empty if there is none.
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
	group    string // the stream's Raft group, see Term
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
	if !v.api.Standalone && v.store != nil {
		return v.queryStore(ctx)
	}
	if !v.api.Standalone {
		return v.queryLeaders(ctx)
	}
	logs, err := v.logNames(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the logs of %s: %w", v.api.Cluster, err)
	}
	var held []Held
	for _, id := range logs {
		info, err := v.api.Current(ctx, id.Stream())
		if jsapi.HasCode(err, jsapi.CodeStreamNotFound) || jsapi.HasCode(err, uint16(server.JSStreamOfflineReasonErrF)) {
			continue // deleted in the meantime, or not loaded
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
	role, isLog := streams.RoleOf(&info.Config)
	id, err := geo.ParseCommitLog(info.Config.Name)
	if err != nil || !isLog {
		return Held{}, false
	}
	spread, _ := streams.SpreadOf(&info.Config) // an invalid value is rejected when the log is opened
	return Held{ID: id, Role: role, Extent: streams.Extent(info), Leader: Leader(info, v.name), Copies: Copies(info, v.name), Spread: spread,
		Topics: streams.TopicsOf(&info.Config), Retired: info.Config.Metadata[streams.RetiredKey], Taking: info.Config.Metadata[streams.MigrationFenceKey],
		Fenced: role == streams.Origin && streams.IsFenced(&info.Config), lastSeen: time.Now(), group: groupOf(info),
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

// queryLeaders requests each log's stream info from its leader.
func (v *Inventory) queryLeaders(ctx context.Context) ([]Held, error) {
	existing, err := v.logNames(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the logs of %s: %w", v.api.Cluster, err)
	}
	streams := make([]string, len(existing))
	for i, id := range existing {
		streams[i] = id.Stream()
	}
	infos, err := v.api.Infos(ctx, streams, v.cache.timeout())
	if err != nil {
		return nil, fmt.Errorf("query the logs of %s: %w", v.api.Cluster, err)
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

// logNames returns the streams that are named like logs, from the meta leader or else from the cache.
func (v *Inventory) logNames(ctx context.Context) ([]geo.CommitLog, error) {
	if v.api.Parts != nil {
		return slices.DeleteFunc(v.api.Parts.Names(), func(id geo.CommitLog) bool {
			_, err := geo.ParseCommitLog(id.Stream())
			return err != nil // a view
		}), nil
	}
	v.cache.mu.Lock()
	known := slices.Collect(maps.Keys(v.cache.logs))
	v.cache.mu.Unlock()
	if len(known) > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, namesTimeout)
		defer cancel()
	}
	names, err := v.api.Names(ctx)
	if err != nil && jsapi.Temporary(err) && len(known) > 0 {
		return known, nil
	}
	var logs []geo.CommitLog
	for _, name := range names {
		if id, err := geo.ParseCommitLog(name); err == nil {
			logs = append(logs, id)
		}
	}
	return logs, err
}
