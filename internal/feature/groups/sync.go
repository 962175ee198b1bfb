package groups

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/base/sys"
	"geomq/internal/base/wan"
	"geomq/internal/service/logs"
)

const (
	// File stores the group positions in a node's data directory.
	File = "groups.json"
	// syncInterval is the minimum interval between position updates to a region, unless one is urgent.
	syncInterval = 300 * time.Millisecond
	// relayInterval is the interval at which other regions' updates are relayed. This also repairs an update that one
	// node of a cluster has missed, or that another node has overwritten with an older one.
	relayInterval = 10 * time.Second
	// sendTimeout limits one position update.
	sendTimeout = 3 * time.Second
	// initialSyncTimeout is how long a starting node waits for the assignments known to other regions.
	initialSyncTimeout = 5 * time.Second
)

// ScopeOnce returns the names of the groups with scope once, which consume each log in one region at a time.
func ScopeOnce(known []*group.Definition) (names []string) {
	for _, g := range known {
		if !g.Deleted && g.Scope == group.Once {
			names = append(names, g.Name)
		}
	}
	return names
}

// PauseAll pauses the consumers of all groups with scope once, because their logs may have been assigned to another
// region while the node was down. The node has started at that time.
func (c *Coordinator) PauseAll(ctx context.Context, started time.Time) {
	known, _ := c.Positions.Definitions()
	for _, log := range c.Workers.Logs() {
		if len(known) == 0 || c.ledElsewhereSince(ctx, log, started) {
			continue
		}
		Pause(ctx, log, ScopeOnce(slices.DeleteFunc(slices.Clone(known), func(g *group.Definition) bool { return c.consumes(log, g) == nil })))
	}
}

// ledElsewhereSince reports whether another broker of the cluster has led a log since before t. That broker has followed
// the assignments, and its members must not be interrupted.
func (c *Coordinator) ledElsewhereSince(ctx context.Context, log *logs.Log, t time.Time) bool {
	if !c.Role.SharesStreams() {
		return false
	}
	held, err := log.Lookup(ctx)
	if err != nil {
		return false
	}
	leader, leaderErr := held.Leader(ctx)
	ledFor, err := held.LedFor(ctx)
	return leaderErr == nil && err == nil && leader != c.Config.Node && ledFor > time.Since(t)
}

// Pause pauses the existing consumers of the named groups on a log.
func Pause(ctx context.Context, log *logs.Log, groups []string) {
	if len(groups) == 0 {
		return
	}
	held, err := log.Lookup(ctx)
	if err != nil {
		if !errors.Is(err, broker.ErrNoLog) && ctx.Err() == nil {
			log.Logger.Warn(notPaused, "groups", len(groups), "error", err)
		}
		return
	}
	consumers, _ := held.Consumers(ctx) // unlisted consumers are paused unconditionally
	var running []string
	for _, group := range groups {
		c, listed := consumers[group]
		if c.Paused {
			continue
		}
		if !listed {
			if _, err := held.Durable(ctx, "", group); err == nil { // a client's consumer, which nothing would resume
				continue
			}
		}
		running = append(running, group)
	}
	pauseConsumers(ctx, log, held, running)
}

const notPaused = "could not pause consumer groups; their members here may receive messages that are also processed elsewhere"

// pauseConsumers pauses those of the named consumers that exist. Its callers are starting or giving up the log and cannot
// wait long, so it retries for pauseTimeout and then logs a warning.
func pauseConsumers(ctx context.Context, log *logs.Log, held logs.Stored, names []string) {
	retrying, cancel := context.WithTimeout(ctx, pauseTimeout)
	defer cancel()
	var failure error
	paused := sys.Poll(retrying, pauseTimeout/10, func() bool {
		names, failure = pauseConcurrently(ctx, held, names)
		return len(names) == 0
	})
	if !paused {
		log.Logger.Warn(notPaused, "groups", len(names), "error", failure)
	}
}

// concurrentPauses is the number of pauses that can share one write in a cluster.
const concurrentPauses = 64

// pauseConcurrently returns the consumers that it could not pause, and one of their errors.
func pauseConcurrently(ctx context.Context, held logs.Stored, names []string) (failed []string, failure error) {
	for batch := range slices.Chunk(names, concurrentPauses) {
		errs := make([]error, len(batch))
		var pausing sync.WaitGroup
		for i, name := range batch {
			pausing.Go(func() { errs[i] = held.PauseConsumer(ctx, name) })
		}
		pausing.Wait()
		for i, err := range errs {
			if err != nil && !errors.Is(err, broker.ErrNoConsumer) {
				failed = append(failed, batch[i])
				failure = err
			}
		}
	}
	return failed, failure
}

// serves reports whether g consumes the log.
func serves(log *logs.Log, g *group.Definition) bool {
	return !log.ID.Log.Internal() && g.Consumes(log.Config.Topics)
}

// syncTargets returns the recipients of position updates: the other regions, this region if it is a cluster, and a
// master's slaves by name. The channel is closed when they may have changed.
func (c *Coordinator) syncTargets() (targets []geo.Region, changed <-chan struct{}) {
	now, changed := c.Settings.Now()
	for _, region := range now.Regions {
		if region != c.Config.Region || c.Role.SharesStreams() {
			targets = append(targets, region)
		}
	}
	return append(targets, logs.Siblings(c.Config)...), changed
}

// Run exchanges group positions with other nodes until ctx is cancelled. A slave only receives, because its own
// positions are stale.
func (c *Coordinator) Run(ctx context.Context) {
	initial, _ := c.syncTargets()
	answered := map[geo.Region]sys.Signal{}
	for _, target := range initial {
		answered[target] = sys.NewSignal()
	}
	var wakers sync.Map // a sys.Signal for each target
	var syncing sync.WaitGroup
	defer syncing.Wait()
	syncing.Go(func() {
		sys.Supervise(ctx, c.syncTargets, func(ctx context.Context, target geo.Region) {
			wake := sys.NewSignal()
			wakers.Store(target, wake)
			defer wakers.Delete(target)
			c.syncWith(ctx, target, answered[target], wake)
		})
	})

	waiting, cancel := context.WithTimeout(ctx, initialSyncTimeout) // an outdated position repeats messages, but skips none
	for _, done := range answered {
		select {
		case <-done:
		case <-waiting.Done():
		}
	}
	cancel()
	c.knownOnce.Do(func() { close(c.known) })
	retry := c.save(ctx)
	for {
		select {
		case <-ctx.Done():
			c.saveOnce(c.Positions.SaveSnapshot) // an older version does not read the journal
			return
		case <-c.Positions.Dirty():
		case <-retry:
		}
		c.wakeSenders(ctx, &wakers)
		if ctx.Err() == nil {
			retry = c.save(ctx)
		}
	}
}

// wakeSenders has the changes sent, and returns after syncInterval. Urgent changes do not wait for that: a new assignment,
// because members receive nothing during a handover, and the acknowledgements of fewGroups.
func (c *Coordinator) wakeSenders(ctx context.Context, wakers *sync.Map) {
	ctx, cancel := context.WithTimeout(ctx, syncInterval)
	defer cancel()
	for ctx.Err() == nil {
		for _, wake := range wakers.Range {
			wake.(sys.Signal).Notify()
		}
		sys.Sleep(ctx, quickInterval)
		select {
		case <-c.Positions.urgent:
		case <-ctx.Done():
		}
	}
}

// syncWith exchanges positions with one target until ctx is cancelled. It signals answered once it has fetched them.
func (c *Coordinator) syncWith(ctx context.Context, target geo.Region, answered sys.Signal, wake <-chan struct{}) {
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() {
		c.Role.WhileLeader(ctx, func(ctx context.Context) { c.sendUpdates(ctx, target, wake) })
	})
	c.fetchPositions(ctx, target)
	answered.Notify()
}

// save stores the positions. If that fails, the channel signals when to retry.
func (c *Coordinator) save(ctx context.Context) (retry <-chan time.Time) {
	err := c.saveWith(c.Positions.Save)
	sys.Task{Name: "save consumer group positions"}.Report(ctx, err)
	if err != nil {
		return time.After(time.Second)
	}
	return nil
}

// saveOnce stores the positions for a caller that cannot retry.
func (c *Coordinator) saveOnce(save func(file string) error) {
	if err := c.saveWith(save); err != nil {
		c.Log.Warn("could not save consumer group positions", "error", err)
	}
}

func (c *Coordinator) saveWith(save func(file string) error) error {
	if c.Positions.isUnused() {
		return nil
	}
	return save(filepath.Join(c.Config.Data, File))
}

// fetchPositions fetches all positions from a region, and retries until it has them or ctx is cancelled. Otherwise a
// region sends only the positions that change.
func (c *Coordinator) fetchPositions(ctx context.Context, region geo.Region) {
	for after := (*PositionKey)(nil); ctx.Err() == nil; {
		attempt, cancel := context.WithTimeout(ctx, initialSyncTimeout)
		answer, err := c.Node.SendUpdate(attempt, region, c.Positions.Request(after))
		cancel()
		var known Update
		if err == nil {
			known, err = c.Positions.Apply(answer)
		}
		sys.Task{Name: "fetch consumer group positions", Peer: string(region)}.Report(ctx, err)
		if err != nil {
			sys.Sleep(ctx, syncInterval)
			continue
		}
		if !known.More || len(known.Shares) == 0 {
			return
		}
		after = &known.Shares[len(known.Shares)-1].PositionKey
	}
}

// sendUpdates sends changes to one region until ctx is cancelled. A slave also receives relayed updates immediately,
// because it may become master.
func (c *Coordinator) sendUpdates(ctx context.Context, region geo.Region, dirty <-chan struct{}) {
	var cursor Cursor
	task := sys.Task{Name: "send consumer group positions", Peer: string(region)}
	relayed, sibling := time.Now(), slices.Contains(logs.Siblings(c.Config), region)
	for ctx.Err() == nil {
		all := sibling || time.Since(relayed) >= relayInterval
		messages, next := c.Positions.Update(cursor, all)
		err := c.sendAll(ctx, region, messages)
		task.Report(ctx, err)
		if err != nil {
			c.awaitAnswer(ctx, region, task)
			continue
		}
		cursor = next
		if all {
			relayed = time.Now()
		}
		var relayDue <-chan time.Time
		if cursor.any != cursor.own { // there are changes that have not been relayed
			relayDue = time.After(relayInterval - time.Since(relayed))
		}
		select {
		case <-dirty:
		case <-relayDue:
		case <-ctx.Done():
		}
	}
}

// awaitAnswer sends empty updates until a region answers. During an outage the changes of all groups accumulate, and they must not
// be encoded for each attempt.
func (c *Coordinator) awaitAnswer(ctx context.Context, region geo.Region, task sys.Task) {
	empty := [][]byte{encode(Update{From: c.Config.Region})}
	for sys.Sleep(ctx, syncInterval) {
		err := c.sendAll(ctx, region, empty)
		if err == nil {
			return
		}
		task.Report(ctx, err)
	}
}

func (c *Coordinator) sendAll(ctx context.Context, region geo.Region, messages [][]byte) error {
	for _, m := range messages {
		short, cancel := wan.WithTimeout(ctx, sendTimeout, c.Network, region)
		_, err := c.Node.SendUpdate(short, region, m)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}
