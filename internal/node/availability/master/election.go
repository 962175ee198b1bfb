package master

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"geomq/geo/lease"
	"geomq/geo/vote"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/sys"
)

// electionConfig configures one party in one election.
type electionConfig struct {
	Self    vote.PeerID
	Target  vote.Target
	Options electionOptions
	// File stores the party's records.
	File string
	// Save replaces File durably. The default is checkpoint.Save.
	Save func(path string, body []byte) error
	// Restored reports that File may be older than the party's promises, as in a restored data directory. The file is
	// then ignored.
	Restored bool
	// Ask sends a request to another party and returns the result of its Answer.
	Ask func(ctx context.Context, to vote.PeerID, request []byte) ([]byte, error)
	// Do receives the actions that this package does not handle itself: Freeze, Opening, Extend, Fence, Lost and
	// Refused. It must not block or call the Election.
	Do func(vote.Action)
	// Blocked reports whether this party rejects producers although it is master, which is passed on to the others. It may
	// be nil, and must not call the Election.
	Blocked func() bool
	// Clock measures leases. The default is lease.BootClock().
	Clock lease.Clock
	Log   *slog.Logger
}

// Election is one party's state in the election for a target.
type Election struct {
	cfg         electionConfig
	started     time.Duration
	incarnation uint64

	mu       sync.Mutex // guards the fields below
	machine  *vote.Machine
	claim    *vote.Claim // the owner's current claim, or nil
	memory   voterState
	writes   []vote.Write  // not yet on disk, in order
	writing  chan struct{} // closed when the goroutine that persists writes ends; nil if there is none
	deferred []vote.Event  // events of the owner that wait for writes to be empty, in order
	failed   bool          // the last write failed
	peers    map[vote.PeerID]*peer
	changed  sys.Notifier // notified when the result of Master changes
	expiry   *time.Timer  // fires when this party's lease ends

	finalEnds []vote.Position // see AnnounceFinalEnds
	standby   standby         // see Announce
	successor vote.PeerID     // see NameSuccessor
	namedAt   time.Time       // when the master last named this party as its successor, or zero
}

// newElection restores the party's state from its file. The Election answers requests immediately, and sends its own once Run
// is called.
func newElection(cfg electionConfig) (*Election, error) {
	if cfg.Clock == nil {
		cfg.Clock = lease.BootClock()
	}
	if cfg.Save == nil {
		cfg.Save = checkpoint.Save
	}
	if cfg.Do == nil {
		cfg.Do = func(vote.Action) {}
	}
	e := &Election{cfg: cfg, started: cfg.Clock.Now(), incarnation: uint64(time.Now().UnixMicro()), peers: map[vote.PeerID]*peer{}, expiry: time.NewTimer(0)}
	var err error
	if e.memory, err = readStorage(cfg.File, cfg.Restored); err != nil {
		return nil, err
	}
	e.mu.Lock() // begin may start a write
	defer e.mu.Unlock()
	if err := e.begin(); err != nil {
		return nil, err
	}
	for _, p := range e.others() {
		e.peers[p] = newPeer()
	}
	return e, nil
}

// begin builds the state machine from the stored records. mu must be held.
func (e *Election) begin() error {
	t := e.cfg.Options
	cfg := vote.Config{
		Self: e.cfg.Self, Target: e.cfg.Target, Voters: vote.FirstVoters(t.Voters...), Logs: t.Logs, Holders: t.Holders,
		Lease: t.Lease, Started: e.started, Incarnation: e.incarnation, PeerTimeout: t.Silence, ElectionTimeout: t.Timeout, Margin: t.Margin,
	}
	if !e.memory.Whole {
		cfg.Abstain = "it is new or has lost its records, and has not yet heard from all other voters"
	}
	machine, err := vote.New(cfg, e.memory.records())
	if err != nil {
		return fmt.Errorf("take part in the election of %s: %w", e.cfg.Target, err)
	}
	e.machine = machine
	e.writes = nil
	e.deferred = nil
	for _, p := range e.peers {
		p.read = 0
	}
	if e.claim != nil {
		e.step(*e.claim)
		return nil
	}
	// The previous process may have been killed while it was master. Its claim is withdrawn, because the logs are
	// closed and an operator's override may no longer apply.
	e.step(vote.Withdraw{})
	return nil
}

// others returns all parties except this one.
func (e *Election) others() []vote.PeerID {
	all := slices.Concat(e.cfg.Options.Voters, e.cfg.Options.Holders)
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(p vote.PeerID) bool { return p == e.cfg.Self })
}

// Run exchanges messages with the other parties until ctx is cancelled.
func (e *Election) Run(ctx context.Context) {
	var group sync.WaitGroup
	defer e.awaitWrites(context.WithoutCancel(ctx)) // a restarted node must not read the file while it is being replaced
	defer group.Wait()
	for _, p := range e.others() {
		group.Go(func() { e.poll(ctx, p) })
	}
	ticker := time.NewTicker(e.cfg.Options.heartbeat() / 2)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-e.expiry.C: // a master acknowledges messages until it is fenced
		}
		e.Submit(vote.Tick{})
	}
}

// Broadcast sends this party's current records to all reachable parties.
func (e *Election) Broadcast(ctx context.Context) {
	e.awaitWrites(ctx)
	var group sync.WaitGroup
	defer group.Wait()
	for _, p := range e.others() {
		group.Go(func() {
			for e.ask(ctx, p, time.Now()) && e.transferOf(p).isBehind() {
			}
		})
	}
}

// Submit passes an event from the owner to the state machine: Claim, Withdraw, Frozen, Ready or Raise.
func (e *Election) Submit(event vote.Event) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch event := event.(type) {
	case vote.Claim:
		e.claim = &event
	case vote.Withdraw:
		e.claim = nil
	case vote.Frozen, vote.Ready, vote.Raise:
		// The machine ignores these until the record of the previous stage is on disk, and the owner submits them once.
		if len(e.writes) > 0 {
			e.deferEvent(event)
			return
		}
	}
	e.step(event)
}

// deferEvent queues an event until the pending records are on disk. A Raise names all logs, so it replaces the one before it.
func (e *Election) deferEvent(event vote.Event) {
	if last := len(e.deferred) - 1; last >= 0 {
		_, wasRaise := e.deferred[last].(vote.Raise)
		_, isRaise := event.(vote.Raise)
		if wasRaise && isRaise {
			e.deferred = e.deferred[:last]
		}
	}
	e.deferred = append(e.deferred, event)
}

// step requires mu to be held.
func (e *Election) step(event vote.Event) {
	for _, action := range e.machine.Step(e.cfg.Clock.Now(), event) {
		switch a := action.(type) {
		case vote.Write:
			e.writes = append(e.writes, a)
		case vote.SendRequest:
			e.peer(a.To).ask = &a.Request
			e.peer(a.To).wanted = a.Request.Positions
			e.peer(a.To).wake.Notify()
		case vote.SendGrant:
			e.peer(a.To).grant = &a.Grant
		case vote.Extend, vote.Fence:
			if extend, ok := action.(vote.Extend); ok {
				e.expiry.Reset(extend.Until - e.cfg.Clock.Now() + time.Microsecond)
			}
			e.cfg.Do(action)
			e.changed.Notify()
		default:
			e.cfg.Do(action)
		}
	}
	if len(e.writes) > 0 && e.writing == nil {
		e.writing = make(chan struct{})
		go e.write()
	}
}

// write persists the pending records in order. A failed write is retried with the next event or tick. mu is released
// during each write, so that leases still expire, and the election can be queried, while the disk is stalled.
func (e *Election) write() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for len(e.writes) > 0 {
		next := e.writes[0]
		memory := e.memory
		e.mu.Unlock()
		err := memory.put(e.cfg.Save, e.cfg.File, next.Record)
		e.mu.Lock()
		if err != nil {
			if !e.failed {
				e.cfg.Log.Error("could not persist a vote: this node cannot take part in decisions until that succeeds", "target", e.cfg.Target, "error", err)
			}
			e.failed = true
			break
		}
		e.memory = memory
		e.writes, e.failed = e.writes[1:], false
		e.cfg.Log.Debug("persisted an election record", "target", e.cfg.Target, "what", next.Record.String())
		for _, p := range e.peers {
			p.wake.Notify()
		}
		e.step(vote.Written{ID: next.ID})
		for len(e.writes) == 0 && len(e.deferred) > 0 {
			event := e.deferred[0]
			e.deferred = e.deferred[1:]
			e.step(event)
		}
	}
	close(e.writing)
	e.writing = nil
}

// awaitWrites blocks until the pending records are on disk, a write has failed, or ctx is cancelled.
func (e *Election) awaitWrites(ctx context.Context) {
	e.mu.Lock()
	writing := e.writing
	e.mu.Unlock()
	if writing == nil {
		return
	}
	select {
	case <-writing:
	case <-ctx.Done():
	}
}

// Status returns the state of the election.
func (e *Election) Status() vote.Status {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.machine.Status()
}

// Votes reports whether this party's records are complete. Until then it does not vote, and should not claim.
func (e *Election) Votes() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.memory.Whole
}

// Accepts reports whether the local logs may accept entries from a source whose latest epoch is epoch. See
// vote.Machine.Accepts.
func (e *Election) Accepts(epoch uint64) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.machine.Accepts(epoch)
}

// Master returns the known master and a lower bound for the end of its lease, or "" if no valid lease is known. The
// channel is closed when the master changes or its lease is extended.
func (e *Election) Master() (master vote.PeerID, until time.Time, changed <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	if left := e.machine.LeaseLeft(e.cfg.Clock.Now()); left > 0 {
		return e.cfg.Self, now.Add(left), e.changed.Receive()
	}
	for _, p := range slices.Sorted(maps.Keys(e.peers)) {
		if u := e.peers[p].serves; u.After(now) && u.After(until) {
			master, until = p, u
		}
	}
	return master, until, e.changed.Receive()
}

// Blocked reports whether the master has announced that it rejects producers.
func (e *Election) Blocked(master vote.PeerID) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.peer(master).blocked
}

// AnnounceFinalEnds tells the other holders that this party writes nothing more in the epochs of these logs.
func (e *Election) AnnounceFinalEnds(ends []vote.Position) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.finalEnds = ends
}

// FinalEnds returns the ends of a log that other parties have announced since this one started.
func (e *Election) FinalEnds(log string) (ends []vote.Position) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, p := range e.peers {
		if end, announced := p.finalEnds[log]; announced {
			ends = append(ends, end)
		}
	}
	return ends
}

// Reachable returns the other parties that were seen recently.
func (e *Election) Reachable() (heard []vote.PeerID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, p := range slices.Sorted(maps.Keys(e.peers)) {
		if at := e.peers[p].lastSeen; !at.IsZero() && time.Since(at) < e.cfg.Options.Silence {
			heard = append(heard, p)
		}
	}
	return heard
}

// SinceSeen returns the time since p was last seen, or since this party started.
func (e *Election) SinceSeen(p vote.PeerID) time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	if other := e.peers[p]; other != nil && !other.lastSeen.IsZero() {
		return time.Since(other.lastSeen)
	}
	return e.cfg.Clock.Now() - e.started
}

// Problems returns the other parties' objections to this party's configuration.
func (e *Election) Problems() (problems []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, p := range slices.Sorted(maps.Keys(e.peers)) {
		if text := e.peers[p].problem; text != "" {
			problems = append(problems, fmt.Sprintf("%s: %s", p, text))
		}
	}
	return problems
}
