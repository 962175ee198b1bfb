package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"geomq/broker/store/consensus"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/internal/sys"
)

// catchUpInterval is the time between two checks of a starting broker's copies.
const catchUpInterval = 20 * time.Millisecond

// inventory describes a broker's copies of logs. It omits auxiliary parts.
type inventory struct {
	// Led names the shards that the broker leads, and States describes their parts.
	Led    []string `json:",omitzero"`
	States []State  `json:",omitzero"`
	// Ends has the last offsets of the other copies, by stream.
	Ends map[string]geo.Offset `json:",omitzero"`
}

// replicas returns the shards that are open.
func (e *Engine) replicas() (open []*replica) {
	for _, s := range e.supervisors() {
		if r := s.replica.Load(); r != nil {
			open = append(open, r)
		}
	}
	return open
}

// logs is like parts without the auxiliary ones.
func (r *replica) logs() (logs []*listedPart) {
	parts := r.parts()
	for i := range parts {
		if !IsAuxiliary(parts[i].ID) {
			logs = append(logs, &parts[i])
		}
	}
	return logs
}

// currentTerm returns nil unless this broker leads the shard with a quorum.
func (r *replica) currentTerm() *term {
	if t := r.term.Load(); t != nil && t.writer == r.Writer() && r.leads(time.Now()) {
		return t
	}
	return nil
}

// addEnds adds the last offsets of the shard's logs to ends.
func (r *replica) addEnds(ends map[string]geo.Offset) {
	for _, p := range r.logs() {
		if store, err := r.Read(p.ID); err == nil {
			ends[p.stream] = store.Extent().Last
		}
	}
}

// LedEnds returns the last offsets of the logs that this broker leads with a quorum, by stream.
func (e *Engine) LedEnds() map[string]geo.Offset {
	ends := map[string]geo.Offset{}
	for _, r := range e.replicas() {
		if r.currentTerm() != nil {
			r.addEnds(ends)
		}
	}
	return ends
}

func (e *Engine) ownInventory() inventory {
	own := inventory{Ends: map[string]geo.Offset{}}
	for _, r := range e.replicas() {
		t := r.currentTerm()
		if t == nil {
			r.addEnds(own.Ends)
			continue
		}
		own.Led = append(own.Led, r.name)
		leader := t.leaderState()
		for _, p := range r.logs() {
			if result, err := r.answer(&Query{Part: p.ID}, leader); err == nil {
				own.States = append(own.States, result.State)
			}
		}
	}
	return own
}

// States is like LedState for all logs of the region, with one call to each broker. The Lag of a follower counts the log's offsets, if
// its end is known. silent has the logs whose leaders have not answered before ctx has ended.
func (e *Engine) States(ctx context.Context) (states map[geo.CommitLog]State, silent []geo.CommitLog) {
	brokers := distinct([]string{e.cfg.Broker}, e.directory.Load().region)
	answers := make([]inventory, len(brokers))
	var calls sync.WaitGroup
	for i, broker := range brokers {
		calls.Go(func() {
			if r, err := e.ask(ctx, broker, &call{Op: opInventory}); err == nil {
				answers[i] = r.Inventory
				e.followerEnds.Store(broker, r.Inventory.Ends)
			}
		})
	}
	calls.Wait()

	states = map[geo.CommitLog]State{}
	var led []string
	for _, answer := range answers {
		led = append(led, answer.Led...)
		for _, state := range answer.States {
			if other, found := states[state.ID]; !found || state.Term > other.Term { // a deposed leader may not know it yet
				state.Followers = e.lagInOffsets(&state)
				states[state.ID] = state
			}
		}
	}
	d := e.directory.Load()
	for _, id := range e.AllParts() {
		if _, found := states[id]; found || IsAuxiliary(id) {
			continue
		}
		if !slices.Contains(led, e.shardOf(d, id)) {
			silent = append(silent, id)
			continue
		}
		result, err := e.Read(ctx, Query{Part: id}) // it is being created, removed or moved
		if err == nil {
			states[id] = result.State
		} else if !errors.Is(err, ErrNoPart) {
			silent = append(silent, id)
		}
	}
	return states, silent
}

// lagInOffsets returns the followers of a part. A follower that lags in the shard may be current in an idle part.
func (e *Engine) lagInOffsets(state *State) []consensus.Follower {
	followers := slices.Clone(state.Followers)
	for i, f := range followers {
		stored, _ := e.followerEnds.Load(f.Broker)
		ends, _ := stored.(map[string]geo.Offset)
		if end, known := ends[state.ID.Stream()]; known && f.Lag > 0 {
			followers[i].Lag = uint64(state.Extent.Last - min(end, state.Extent.Last))
		}
	}
	return followers
}

// CopyState describes this broker's copy of a part, whichever broker leads it. It has no Leader. Its Followers are all members, of which
// the connected ones count as heard.
func (e *Engine) CopyState(id geo.CommitLog) (State, bool) {
	r, _ := e.replica(e.shardOf(e.directory.Load(), id))
	if r == nil {
		return State{}, false
	}
	info, found := r.Part(id)
	store, err := r.Read(id)
	if !found || err != nil {
		return State{}, false
	}
	state := State{Info: info, Extent: store.Extent(), Shard: r.name, Now: time.Now()}
	if r.member == nil {
		return state, true
	}
	state.Term = r.Applied().Term
	var brokers []string
	for _, member := range r.member.Status().Members {
		brokers = distinct(brokers, []string{member.Broker})
	}
	for _, broker := range brokers {
		f := consensus.Follower{Broker: broker}
		if e.isConnected(broker) {
			f.HeardAt = state.Now
		}
		state.Followers = append(state.Followers, f)
	}
	return state, true
}

// Keeps reports whether this broker has files of a part's shard, even if it cannot open them.
func (e *Engine) Keeps(id geo.CommitLog) bool {
	_, hasFiles := e.replica(e.shardOf(e.directory.Load(), id))
	return hasFiles
}

// Behind returns an error until each of this broker's copies has caught up once, and while one is closed.
func (e *Engine) Behind() error {
	for _, s := range e.supervisors() {
		if failure := s.failure.Load(); failure != nil && s.replica.Load() == nil {
			return errors.New(*failure)
		}
	}
	if name := e.behind.Load(); name != nil {
		return fmt.Errorf("its copy of shard %s has yet to catch up with the other brokers", *name)
	}
	return nil
}

// Stuck returns why the last attempt to open a matching shard has failed, or nil.
func (e *Engine) Stuck(match func(Status) bool) error {
	for _, status := range e.Shards() {
		if status.Stuck && match(status) {
			return errors.New(status.Error)
		}
	}
	return nil
}

// CheckDirectory returns ErrUnavailable until this broker's copy of the directory has caught up once. AllParts is incomplete before.
func (e *Engine) CheckDirectory() error {
	if name := e.behind.Load(); name != nil && *name == controlShard {
		return fmt.Errorf("%w: the directory of the logs needs a majority of the brokers, and all of them if it is new or was lost", ErrUnavailable)
	}
	return nil
}

// catchUp updates e.behind until it is nil. The control shard comes first, because it says which other shards belong here.
func (e *Engine) catchUp(ctx context.Context) {
	hasDirectory := func() bool { return e.hasCaughtUp(ctx, controlShard) && e.directory.Load().stage == stageComplete }
	if !sys.Poll(ctx, catchUpInterval, hasDirectory) {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(e.directory.Load().placements)) {
		if name == controlShard {
			continue
		}
		e.behind.Store(&name)
		if !sys.Poll(ctx, catchUpInterval, func() bool { return !e.needsCopy(name) || e.hasCaughtUp(ctx, name) }) {
			return
		}
	}
	e.behind.Store(nil)
}

// needsCopy reports whether a shard is placed here, and has parts. One without any may be waiting for a broker that is down.
func (e *Engine) needsCopy(name string) bool {
	d := e.directory.Load()
	if brokers, known := d.placements[name]; known && !slices.Contains(brokers, e.cfg.Broker) {
		return false
	}
	return slices.Contains(slices.Collect(maps.Values(d.info.Metadata)), name)
}

// hasCaughtUp reports whether this broker's member of a shard is a voter, and lags by less than a second.
func (e *Engine) hasCaughtUp(ctx context.Context, name string) bool {
	r, _ := e.replica(name)
	if r == nil {
		return false
	}
	status := r.member.Status()
	if status.Leader == "" || !slices.Contains(status.Members, shard.Member{ID: status.ID, Broker: e.cfg.Broker}) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	answer, err := e.ask(ctx, status.Leader, &call{Op: opReport, Shard: name})
	if err != nil || len(answer.Reports) == 0 || answer.Reports[0].Fence == 0 {
		return false
	}
	if !sys.Poll(ctx, catchUpInterval, func() bool { return r.Applied().Index >= answer.Reports[0].Applied }) {
		return false
	}
	r.shareDirectory() // its follow may not have run yet
	return true
}
