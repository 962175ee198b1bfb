package inventory

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/datafolder"
	"geomq/broker/jsapi"
	"geomq/broker/leads"
	"geomq/broker/metadata"
	"geomq/broker/placement"
	"geomq/broker/streams"
	"geomq/geo"
)

// JetStream's own list of all streams takes four seconds while a broker is dead that alone
// keeps one: until the server has noticed, it waits for that one's word. So in a cluster the
// leaders are asked one by one, all at once, and what nobody speaks for is shown as it was.

const (
	// silence is how long nobody says anything before those that have not spoken count as
	// silent.
	silence = 300 * time.Millisecond
	// namesPatience is how long who keeps the list of streams may take, before the list is
	// taken that it told last: it may be the one that is dead.
	namesPatience = 150 * time.Millisecond
)

// Inventory lists what a cluster holds, as one of its brokers knows.
type Inventory struct {
	name    string // the broker's
	api     *jsapi.Client
	spoilt  *datafolder.Spoilt
	heard   heard // of the cluster's logs
	reports Reports
}

// Reports returns the latest report of a log's leader. *leads.Reports implements it.
type Reports interface {
	Of(geo.CommitLog) leads.Report
}

// Of is the Inventory of the broker of a name, asked by its own Client. What it is to start
// without is added to spoilt.
func Of(name string, api *jsapi.Client, spoilt *datafolder.Spoilt, reports Reports) *Inventory {
	return &Inventory{name: name, api: api, spoilt: spoilt, reports: reports}
}

// Held is one CommitLog of a cluster at one moment.
type Held struct {
	ID     geo.CommitLog
	Role   streams.Role
	Extent geo.Extent
	// Leader is the server that leads the stream; empty while there is none.
	Leader string
	// Copies are those of the cluster's brokers, the leader's first.
	Copies []placement.Copy
	// Fenced says that producers can't write the log.
	Fenced bool
	// Spread is how the log is spread over its queues, by an origin's record.
	Spread geo.Spread
	// Topics are what producers may write into an origin's stream; none behind a fence.
	Topics []geo.Topic
	// Retired says why an origin is closed for good, see CommitLog.SetRetired.
	Retired string
	// Taking says why an origin is closed until it has taken over a stream, see CommitLog.SetTaken.
	Taking string
	// Silent is when a broker that leads the log spoke last, zero while one does. The rest is
	// as it was then, and empty if this broker has never heard of it.
	Silent time.Time
	heard  time.Time
	group  string // the stream's Raft group, see Term
}

// Agrees tells whether enough brokers answer the log's leader for an entry to be taken.
func (h *Held) Agrees() bool {
	away := 0
	for _, c := range h.Copies {
		if c.Offline {
			away++
		}
	}
	return away == 0 || 2*away < len(h.Copies)
}

// CommitLogs lists everything this cluster holds, in the order of stream names. That takes a
// third of a second more while no broker speaks for a log.
func (v *Inventory) CommitLogs(ctx context.Context) ([]Held, error) {
	if !v.api.Alone {
		return v.askLeaders(ctx)
	}
	logs, err := v.logNames(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the logs of %s: %w", v.api.Cluster, err)
	}
	var held []Held
	for _, id := range logs {
		info, err := v.api.Current(ctx, id.Stream())
		if jsapi.HasCode(err, jsapi.CodeStreamNotFound) || jsapi.HasCode(err, uint16(server.JSStreamOfflineReasonErrF)) {
			continue // it is gone meanwhile, or the server has not loaded it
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

// heldBy is false where the stream is no log.
func (v *Inventory) heldBy(info *server.StreamInfo) (Held, bool) {
	role, isLog := streams.RoleOf(&info.Config)
	id, err := geo.ParseCommitLog(info.Config.Name)
	if err != nil || !isLog {
		return Held{}, false
	}
	spread, _ := streams.SpreadOf(&info.Config) // one that can't be read is refused when the log is opened
	return Held{ID: id, Role: role, Extent: streams.Extent(info), Leader: placement.Leader(info, v.name), Copies: placement.Copies(info, v.name), Spread: spread,
		Topics: streams.TopicsOf(&info.Config), Retired: info.Config.Metadata[metadata.RetiredKey], Taking: info.Config.Metadata[metadata.TakingKey],
		Fenced: role == streams.Origin && streams.IsFenced(&info.Config), heard: time.Now(), group: groupOf(info)}, true
}

// heard is what a cluster's brokers said last of each log. The zero heard knows none.
type heard struct {
	mu   sync.Mutex // guards what follows
	at   time.Time  // when the leaders were asked last
	logs map[geo.CommitLog]Held
}

// patience is how long leaders may be silent. Where nobody has asked lately a single question
// has to tell, and one that is busy gets more time.
func (h *heard) patience() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.at) > leads.Silence {
		return leads.Silence
	}
	return silence
}

// askLeaders asks each log's leader for its stream.
func (v *Inventory) askLeaders(ctx context.Context) ([]Held, error) {
	there, err := v.logNames(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the logs of %s: %w", v.api.Cluster, err)
	}
	streams := make([]string, len(there))
	for i, id := range there {
		streams[i] = id.Stream()
	}
	infos, err := v.api.Infos(ctx, streams, v.heard.patience())
	if err != nil {
		return nil, fmt.Errorf("ask for the logs of %s: %w", v.api.Cluster, err)
	}
	return v.remember(there, infos), nil
}

// remember keeps what was said about the logs that there are, and returns it with the last
// word about those whose leader did not speak.
func (v *Inventory) remember(there []geo.CommitLog, infos map[string]*server.StreamInfo) []Held {
	v.heard.mu.Lock()
	defer v.heard.mu.Unlock()
	all := make(map[geo.CommitLog]Held, len(there))
	for _, id := range there {
		now, isLog := v.heard.logs[id], true
		info := infos[id.Stream()]
		speaks := info != nil && jsapi.Led(info)
		if speaks || info != nil && now.Role == "" { // else what a member says may be older
			now, isLog = v.heldBy(info)
		}
		switch now.ID = id; {
		case speaks:
		case now.Role != "" && together(v.raft(now.group)):
			now.Silent = time.Time{}
		case now.Silent.IsZero():
			if report := v.reports.Of(id); report.At.After(now.heard) {
				now.heard, now.Extent.Last = report.At, report.End
			}
			now.Silent = cmp.Or(now.heard, time.Now())
		}
		if isLog {
			all[id] = now
		}
	}
	v.heard.logs, v.heard.at = all, time.Now()
	return slices.SortedFunc(maps.Values(all), func(a, b Held) int { return cmp.Compare(a.ID.Stream(), b.ID.Stream()) })
}

// logNames are the streams called like logs, by the last word of who keeps their list.
func (v *Inventory) logNames(ctx context.Context) ([]geo.CommitLog, error) {
	v.heard.mu.Lock()
	known := slices.Collect(maps.Keys(v.heard.logs))
	v.heard.mu.Unlock()
	if len(known) > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, namesPatience)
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
