package groups

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/wan"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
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
	// resendInterval is the minimum interval between requests for whole positions.
	resendInterval = 2 * time.Second
	// initialSyncTimeout is how long a starting node waits for the assignments known to other regions.
	initialSyncTimeout = 5 * time.Second
	// After a save, the next one waits a syncInterval for each sharesPerInterval positions in it, but at most maxSaveIntervals.
	sharesPerInterval, maxSaveIntervals = 300, 10
)

// positionSync exchanges a node's Positions with other nodes, and saves them.
type positionSync struct {
	*service.Shared
	positions *Positions
	node      Node

	known     chan struct{} // closed after the initial exchange with other regions
	knownOnce sync.Once
}

func newPositionSync(shared *service.Shared, positions *Positions, node Node) *positionSync {
	return &positionSync{Shared: shared, positions: positions, node: node, known: make(chan struct{})}
}

// awaitKnown blocks until the initial exchange has ended.
func (s *positionSync) awaitKnown(ctx context.Context) error {
	select {
	case <-s.known:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %s is still asking other regions for their groups; retry", api.ErrNotReady, s.Config.Region)
	}
}

// targets returns the recipients of position updates: the other regions, this region if it is a cluster, and a
// master's slaves by name. The channel is closed when they may have changed.
func (s *positionSync) targets() (targets []geo.Region, changed <-chan struct{}) {
	now, changed := s.Settings.Now()
	for _, region := range now.Regions {
		if region != s.Config.Region || s.Role.SharesStreams() {
			targets = append(targets, region)
		}
	}
	return append(targets, logs.Siblings(s.Config)...), changed
}

// run exchanges group positions with other nodes until ctx is cancelled. A slave only receives, because its own
// positions are stale.
func (s *positionSync) run(ctx context.Context) {
	initial, _ := s.targets()
	answered := map[geo.Region]sys.Signal{}
	for _, target := range initial {
		answered[target] = sys.NewSignal()
	}
	var wakers sync.Map // a sys.Signal for each target
	var syncing sync.WaitGroup
	defer syncing.Wait()
	syncing.Go(func() {
		sys.Supervise(ctx, s.targets, func(ctx context.Context, target geo.Region) {
			wake := sys.NewSignal()
			wakers.Store(target, wake)
			defer wakers.Delete(target)
			s.syncWith(ctx, target, answered[target], wake)
		})
	})

	syncing.Go(func() { s.requestMissing(ctx) })

	waiting, cancel := context.WithTimeout(ctx, initialSyncTimeout) // an outdated position repeats messages, but skips none
	for _, done := range answered {
		select {
		case <-done:
		case <-waiting.Done():
		}
	}
	cancel()
	s.knownOnce.Do(func() { close(s.known) })
	unsaved := sys.NewSignal()
	syncing.Go(func() { s.saveChanges(ctx, unsaved) }) // a slow fsync must not delay the updates
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.positions.Dirty():
		}
		s.wakeSenders(ctx, &wakers)
		unsaved.Notify()
	}
}

// wakeSenders has the changes sent, and returns after syncInterval. Urgent changes do not wait for that: a new assignment,
// because members receive nothing during a handover, and the acknowledgements of fewGroups.
func (s *positionSync) wakeSenders(ctx context.Context, wakers *sync.Map) {
	ctx, cancel := context.WithTimeout(ctx, syncInterval)
	defer cancel()
	for ctx.Err() == nil {
		for _, wake := range wakers.Range {
			wake.(sys.Signal).Notify()
		}
		sys.Sleep(ctx, quickInterval)
		select {
		case <-s.positions.urgent:
		case <-ctx.Done():
		}
	}
}

// syncWith exchanges positions with one target until ctx is cancelled. It signals answered once it has fetched them.
func (s *positionSync) syncWith(ctx context.Context, target geo.Region, answered sys.Signal, wake <-chan struct{}) {
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() {
		s.Role.WhileLeader(ctx, func(ctx context.Context) { s.sendUpdates(ctx, target, wake) })
	})
	s.fetchPositions(ctx, target)
	answered.Notify()
}

// saveChanges stores the positions now and after each signal, until ctx is cancelled. It then stores a snapshot.
func (s *positionSync) saveChanges(ctx context.Context, unsaved <-chan struct{}) {
	for ctx.Err() == nil {
		err := s.saveWith(s.positions.Save)
		sys.Task{Name: "save consumer group positions"}.Report(ctx, err)
		var retry <-chan time.Time
		if err != nil {
			retry = time.After(time.Second)
		} else {
			s.paceSaves(ctx)
		}
		select {
		case <-unsaved:
		case <-retry:
		case <-ctx.Done():
		}
	}
	s.saveOnce(s.positions.SaveSnapshot)
}

// paceSaves waits after a large save. A failover changes every position several times, and needs the CPU for the groups themselves.
// The cursors and the other regions have these changes too, so only a new definition is urgent.
func (s *positionSync) paceSaves(ctx context.Context) {
	for range min(s.positions.lastSaved()/sharesPerInterval, maxSaveIntervals) {
		if s.positions.hasUnsavedDefinitions() || !sys.Sleep(ctx, syncInterval) {
			return
		}
	}
}

// saveOnce stores the positions for a caller that cannot retry.
func (s *positionSync) saveOnce(save func(file string) error) {
	if err := s.saveWith(save); err != nil {
		s.Log.Warn("could not save consumer group positions", "error", err)
	}
}

func (s *positionSync) saveWith(save func(file string) error) error {
	if s.positions.isUnused() {
		return nil
	}
	return save(filepath.Join(s.Config.Data, File))
}

// fetchPositions fetches all positions from a region, and retries until it has them or ctx is cancelled. Otherwise a
// region sends only the positions that change.
func (s *positionSync) fetchPositions(ctx context.Context, region geo.Region) {
	for after := (*PositionKey)(nil); ctx.Err() == nil; {
		attempt, cancel := context.WithTimeout(ctx, initialSyncTimeout)
		answer, err := s.node.SendUpdate(attempt, region, s.positions.Request(after))
		cancel()
		var known Update
		if err == nil {
			known, err = s.positions.Apply(answer)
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

// requestMissing asks all targets for the positions of which this node has missed changes, until ctx is cancelled. It repeats
// the requests until the positions are complete, because one may be lost, and a quiet part has no update that would cause another.
func (s *positionSync) requestMissing(ctx context.Context) {
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.positions.lacking:
		case <-retry:
		}
		requests := s.positions.resendRequests()
		if len(requests) == 0 {
			continue
		}
		targets, _ := s.targets()
		var asking sync.WaitGroup
		for _, target := range targets {
			asking.Go(func() { _ = s.sendAll(ctx, target, requests) }) // sendUpdates reports an unreachable target
		}
		asking.Wait()
		retry = time.After(relayInterval) // each request causes a whole position, which may still be in flight
		sys.Sleep(ctx, resendInterval)
	}
}

// sendUpdates sends changes to one region until ctx is cancelled. A slave also receives relayed updates immediately,
// because it may become master.
func (s *positionSync) sendUpdates(ctx context.Context, region geo.Region, dirty <-chan struct{}) {
	var cursor Cursor
	task := sys.Task{Name: "send consumer group positions", Peer: string(region)}
	relayed, sibling := time.Now(), slices.Contains(logs.Siblings(s.Config), region)
	for ctx.Err() == nil {
		all := sibling || time.Since(relayed) >= relayInterval
		messages, next := s.positions.Update(cursor, all)
		err := s.sendAll(ctx, region, messages)
		task.Report(ctx, err)
		if err != nil {
			s.awaitAnswer(ctx, region, task)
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
func (s *positionSync) awaitAnswer(ctx context.Context, region geo.Region, task sys.Task) {
	empty := [][]byte{encode(Update{From: s.Config.Region})}
	for sys.Sleep(ctx, syncInterval) {
		err := s.sendAll(ctx, region, empty)
		if err == nil {
			return
		}
		task.Report(ctx, err)
	}
}

func (s *positionSync) sendAll(ctx context.Context, region geo.Region, messages [][]byte) error {
	for _, m := range messages {
		short, cancel := wan.WithTimeout(ctx, sendTimeout, s.Network, region)
		_, err := s.node.SendUpdate(short, region, m)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}
