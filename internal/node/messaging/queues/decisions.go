package queues

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"geomq/broker/cluster"
	"geomq/broker/log/logstore"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const retryDelay = 500 * time.Millisecond

// journal stores decisions in the journal that a region's brokers share.
type journal struct{ manager *Manager }

// Decide implements Decisions. This node applies the decision first, and the others follow.
func (j journal) Decide(ctx context.Context, next logs.Generation) error {
	if _, err := j.manager.Records.Generations.Put(ctx, next.Key(), next.Encode()); err != nil {
		return err
	}
	j.manager.Adopt(next)
	return nil
}

// Epoch implements Decisions.
func (journal) Epoch() uint64 { return uint64(time.Now().Unix()) }

// Known returns the newest known generation of a region's log.
func (m *Manager) Known(log geo.LogName, origin geo.Region) (logs.Generation, bool) {
	return m.known.of(log, origin)
}

// SpreadOf returns the known queue layout of a region's log.
func (m *Manager) SpreadOf(log configs.Log, origin geo.Region) geo.Spread {
	if g, ok := m.Known(log.Name, origin); ok {
		return g.Spread
	}
	return log.Spread()
}

// Start loads the layouts of the region's own logs, and returns the logs that the broker holds.
func (m *Manager) Start(ctx context.Context) (held []cluster.Held, err error) {
	if !m.Role.SharesStreams() { // a cluster may have no leader yet
		held, err = m.Broker.CommitLogs(ctx)
	}
	if err != nil {
		return held, err
	}
	if m.Role.HasStandbys() { // use the local streams until a master or the voters say otherwise
		for _, log := range m.Configured.All() {
			if g := first(&log, held, m.Config.Region); g.Former != nil {
				m.known.put(m.Config.Region, g)
			}
		}
		return held, nil
	}
	err = m.Broker.Await(ctx, "its queue layouts", func() error { return m.decideFirst(ctx, held) })
	return held, err
}

// decideFirst reads the stored decisions, and stores an initial layout for each log that has none.
func (m *Manager) decideFirst(ctx context.Context, held []cluster.Held) error {
	if err := m.read(ctx); err != nil {
		return err
	}
	firsts := map[string][]byte{}
	for _, log := range m.Configured.All() {
		if _, known := m.Known(log.Name, m.Config.Region); !known && log.Home == "" && slices.Contains(log.Regions, m.Config.Region) { // a bucket's log has one queue
			g := first(&log, held, m.Config.Region)
			firsts[g.Key()] = g.Encode()
		}
	}
	if len(firsts) == 0 {
		return nil
	}
	// If another broker was faster, its records win.
	err := m.Records.Generations.PutAll(ctx, maps.All(firsts), func(logstore.Record, []byte) error { return nil })
	if err != nil {
		return err
	}
	return m.read(ctx)
}

// first returns a log's initial generation: that of its local streams if there are any, otherwise the configured one.
func first(log *configs.Log, held []cluster.Held, region geo.Region) logs.Generation {
	g := logs.Generation{Log: log.Name, Spread: log.Spread()}
	for _, h := range held {
		if h.ID.Log != log.Name || h.ID.Origin != region {
			continue
		}
		if number := h.Extent.Epochs.Generation(); g.Former == nil || number > g.Number {
			g.Number, g.Spread = number, h.Spread
		}
		g.Former = append(g.Former, h.ID.Queue)
	}
	return g
}

// read loads the region's decisions from the journal.
func (m *Manager) read(ctx context.Context) error {
	return m.Records.Generations.Each(ctx, 1, func(r logstore.Record) error {
		var g logs.Generation
		if err := json.Unmarshal(r.Data, &g); err != nil {
			return fmt.Errorf("cannot decode the queue layout %s: %w", r.Key, err)
		}
		if r.Key == g.CompleteKey() {
			m.known.setComplete(g.Log, g.Number)
		}
		m.adopt(m.Config.Region, g)
		return nil
	})
}

// Adopt applies a decided generation to an own log, and announces it to other nodes and regions.
func (m *Manager) Adopt(g logs.Generation) {
	m.adopt(m.Config.Region, g)
	m.announce(g)
}

// Inherit is like Adopt for a decision of earlier masters. It overrides local state.
func (m *Manager) Inherit(g logs.Generation) {
	m.replace(g)
	m.announce(g) // so that slaves with another configuration copy the actual queues
}

func (m *Manager) replace(g logs.Generation) {
	m.known.set(m.Config.Region, g)
	m.StartGeneration(m.Config.Region, g)
}

// adopt applies a generation unless a newer one is known.
func (m *Manager) adopt(origin geo.Region, g logs.Generation) {
	if m.known.put(origin, g) {
		m.StartGeneration(origin, g)
	}
}

// StartGeneration starts the new queues of a log. It does nothing before the node has started its logs.
func (m *Manager) StartGeneration(origin geo.Region, g logs.Generation) {
	log, known := m.Configured.Named(g.Log)
	if !known || len(m.Node.Queues()) == 0 || !slices.Contains(log.Origins(), origin) || !slices.Contains(log.Regions, m.Config.Region) {
		return
	}
	m.Node.Start(log, g.CommitLogs(origin))
	if origin == m.Config.Region {
		m.Gate.Notify()
	}
}

// Apply processes a control log record about a region's queues, and reports whether it is a user-visible event.
func (m *Manager) Apply(ctx context.Context, origin geo.Region, r control.Record) (changed bool) {
	var g logs.Generation
	if err := json.Unmarshal([]byte(r.Payload), &g); err != nil {
		m.Log.Error("skipping an invalid record of a queue change", "text", r.Text, "error", err)
		return true
	}
	switch {
	case origin != m.Config.Region:
		m.adopt(origin, g)
	case m.Role.CheckLeader() == nil:
		m.recall(ctx, g)
	default: // a slave follows its master
		if _, known := m.Known(g.Log, origin); !known || !m.knows(g) {
			m.replace(g)
		}
	}
	return g.Number > 0
}

// RestoreGeneration restores a generation that the queue has reached but the region's journal may have lost.
func (q *Queue) RestoreGeneration(ctx context.Context, generation uint64) {
	g := q.generation()
	g.Number = max(g.Number, generation)
	q.manager.recall(ctx, g)
}

// recall restores a log's last layout from the control log after the region has lost its journal with its disks. The
// region may since have written the configured queues, so the layout is started as a new generation. seen is a
// generation known to have existed. recall retries until it succeeds, because a node that missed a change would leave
// its queues closed.
func (m *Manager) recall(ctx context.Context, seen logs.Generation) {
	if m.knows(seen) {
		return
	}
	m.Tasks.Go(func() {
		first := geo.CommitLog{Log: seen.Log, Origin: m.Config.Region}
		task := sys.Task{Name: "apply a change of a log's queues", Log: first.Stream()}
		task.Retry(ctx, retryDelay, func() error { return m.recallNow(ctx, seen) })
	})
}

var errUnread = errors.New("the region's control log has not been read yet")

func (m *Manager) recallNow(ctx context.Context, seen logs.Generation) error {
	if err := m.read(ctx); err != nil || m.knows(seen) {
		return err
	}
	// A control log restored from other regions may contain replaced records, so use the last one.
	r, read := m.ControlLog.Last(controlKey(seen.Log, m.Config.Region))
	if !read {
		return errUnread
	}
	var recorded logs.Generation
	if err := json.Unmarshal([]byte(r.Payload), &recorded); err == nil {
		recorded.Number = max(recorded.Number, seen.Number)
		seen = recorded
	}
	known, _ := m.Known(seen.Log, m.Config.Region)
	next := seen.Next(seen.Spread)
	for _, queue := range known.Queues() {
		if !slices.Contains(next.Former, queue) {
			next.Former = append(next.Former, queue)
		}
	}
	return m.Decisions.Decide(ctx, next)
}

// knows reports whether this region has recorded g or a later generation.
func (m *Manager) knows(g logs.Generation) bool {
	known, _ := m.Known(g.Log, m.Config.Region)
	if known.Number == g.Number {
		return known.Spread == g.Spread
	}
	return known.Number > g.Number
}

// announce writes a generation to the control log.
func (m *Manager) announce(g logs.Generation) {
	id := geo.CommitLog{Log: g.Log, Queue: geo.SoleQueue, Origin: m.Config.Region}
	r := control.Record{
		Kind: control.LogQueues, Key: controlKey(g.Log, m.Config.Region), Region: m.Config.Region, Node: m.Config.Node, At: time.Now().UTC(),
		Text: fmt.Sprintf("%s now has the queue layout %q", id, g.Spread), Payload: control.Payload(g.Encode()),
	}
	m.ControlLog.PutReliable(r, func(last control.Record, _ geo.Offset) bool {
		var recorded logs.Generation
		return json.Unmarshal([]byte(last.Payload), &recorded) != nil || recorded.Number < g.Number
	})
}

// controlKey returns the key of the record that holds a log's layout in a region.
func controlKey(log geo.LogName, region geo.Region) string {
	return string(control.LogQueues) + "/" + geo.CommitLog{Log: log, Queue: geo.SoleQueue, Origin: region}.Stream()
}

// AnnounceAll announces all layouts again. The deciding node may have crashed before it announced one, and other nodes
// may be configured differently.
func (m *Manager) AnnounceAll() {
	if m.Role.HasStandbys() { // the master announces them
		return
	}
	for _, log := range m.Configured.All() {
		if g, known := m.Known(log.Name, m.Config.Region); known {
			m.announce(g)
		}
	}
}

// Outdated returns a hint if a log's configured queues differ from the actual ones. The suggested options can be copied
// into the configuration.
func (m *Manager) Outdated(log configs.Log) string {
	g, known := m.Known(log.Name, m.Config.Region)
	if !known || g.Spread == log.Spread() {
		return ""
	}
	key := ""
	switch {
	case g.Spread.Header != "":
		key = fmt.Sprintf(" and key: {header: %q}", g.Spread.Header)
	case g.Spread.Key > 0:
		key = fmt.Sprintf(" and key: {token: %d}", g.Spread.Key)
	case log.Key != (configs.Key{}):
		key = " and no key"
	}
	return fmt.Sprintf("the configuration of %s still says %q: set queues: %d%s there", m.Config.Node, log.Spread(), max(g.Spread.Queues, 1), key)
}
