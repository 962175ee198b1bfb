package engine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/store/publish"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// maxQueuedBytes is the size of a shard's uncommitted batches at which further entries have to wait.
	maxQueuedBytes = 128 << 20
	// An update of a publish.Server visits all parts, so the next one waits for this long for each of them. Creating thousands of
	// parts would otherwise take quadratic time.
	updateDelayPerPart = 100 * time.Microsecond
	// updateTimeout limits the wait for the subscriptions, which cannot change while the server is down.
	updateTimeout = time.Second
)

// term is the time for which this broker leads a shard with one Writer.
type term struct {
	replica *replica
	writer  *shard.Writer
	// fence is random, and is replaced under the Writer's lock by each removal, listing and settled move. See placement.go. It need not be
	// stored, because a later term has another one, and has applied every record of this one that is ever committed.
	fence     atomic.Uint64
	handovers chan handover
	// updates has channels that are closed after the next update of the publish.Server.
	updates chan chan struct{}

	leadership Leadership
	since      time.Time
}

func newTerm(r *replica, w *shard.Writer) *term {
	t := &term{replica: r, writer: w, handovers: make(chan handover), updates: make(chan chan struct{}), since: time.Now()}
	t.leadership = Leadership{Shard: r.name, Leader: r.engine.cfg.Broker, Term: r.Applied().Term}
	if r.member == nil {
		t.leadership.Term = 0
	}
	t.fence.Store(shard.NewID())
	return t
}

// run returns when the term has ended and its publishes are answered, or when ctx is cancelled.
func (t *term) run(ctx context.Context) {
	leading, cancel := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer cancel()
	if t.leadership.Term > 0 {
		t.replica.engine.cfg.Log.Info("this broker leads a shard", "shard", t.replica.name, "term", t.leadership.Term)
	}
	tasks.Go(func() { t.recordLostMoves(leading) })
	if t.replica.name == controlShard {
		tasks.Go(func() { t.rebuildDirectory(leading) })
		tasks.Go(func() { t.replica.engine.superviseMoves(leading) })
		tasks.Go(func() { t.replica.engine.replaceLostBrokers(leading) })
	}
	for ctx.Err() == nil && !sys.IsClosed(t.writer.Done()) {
		if t.replica.isWithdrawn() {
			sys.Sleep(ctx, stallInterval)
			continue
		}
		if t.replica.engine.cfg.Offline {
			t.answerOffline(ctx)
		} else {
			t.servePublishes(ctx)
		}
	}
}

// answerOffline answers one request that is meant for the publish.Server, unless the term ends first.
func (t *term) answerOffline(ctx context.Context) {
	select {
	case updated := <-t.updates:
		close(updated)
	case h := <-t.handovers:
		h.result <- fmt.Errorf("%w: broker %s is converting its data", ErrUnavailable, t.replica.engine.cfg.Broker)
	case <-t.writer.Done():
	case <-ctx.Done():
	}
}

// servePublishes runs a publish.Server until the term ends, a handover has drained it, or the disk stalls.
func (t *term) servePublishes(ctx context.Context) {
	e := t.replica.engine
	s := publish.NewServer(t.writer, e.cfg.App, e.cfg.Publish, e.cfg.Log.With("shard", t.replica.name))
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() {
		_ = s.Run(ctx) // it fails only with the Writer
		cancel()
	})

	known := map[geo.CommitLog]servedPart{}
	var waiting []chan struct{}
	configChanged := e.cfg.Producers.Changed()
	for ctx.Err() == nil {
		shardChanged := t.replica.Changed()
		directoryChanged := e.changed.Receive()
		if t.replica.isWithdrawn() {
			return
		}
		reload := sys.IsClosed(configChanged)
		if reload {
			configChanged = e.cfg.Producers.Changed()
		}
		if !e.closing.Load() {
			t.update(ctx, s, known, reload)
		}
		for _, updated := range waiting {
			close(updated)
		}
		waiting = nil
		select {
		case updated := <-t.updates:
			waiting = append(waiting, updated)
		case <-shardChanged:
		case <-directoryChanged:
		case <-configChanged:
		case <-ctx.Done():
		case h := <-t.handovers:
			drained, err := t.handOver(ctx, s, known, h.successor)
			h.result <- err
			if drained {
				return
			}
		}
		sys.Sleep(ctx, time.Duration(len(known))*updateDelayPerPart)
		waiting = append(waiting, t.takeUpdates()...)
	}
}

// takeUpdates returns the channels of all who are about to wait for an update.
func (t *term) takeUpdates() (waiting []chan struct{}) {
	for {
		select {
		case updated := <-t.updates:
			waiting = append(waiting, updated)
		default:
			return waiting
		}
	}
}

// awaitUpdate returns once the publish.Server has the applied state of all parts, or after updateTimeout.
func (t *term) awaitUpdate(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	updated := make(chan struct{})
	for requests := t.updates; ; requests = nil {
		select {
		case requests <- updated:
			continue
		case <-updated:
		case <-t.writer.Done():
		case <-ctx.Done():
		}
		return
	}
}

// servedPart is what a publish.Server was last told about a part.
type servedPart struct {
	metadata map[string]string
	topics   geo.Topics
}

// update passes the parts that were added, changed or removed to s, or all with reload. s also drops the subscriptions of closed parts, and
// all of them once the term has ended.
func (t *term) update(ctx context.Context, s *publish.Server, known map[geo.CommitLog]servedPart, reload bool) {
	e := t.replica.engine
	var changed []publish.Part
	current := map[geo.CommitLog]bool{}
	for _, info := range t.replica.parts() {
		current[info.ID] = true
		if served, isKnown := known[info.ID]; reload || !isKnown || !maps.Equal(served.metadata, info.Metadata) {
			p := e.cfg.Producers.Part(info.Info)
			p.ID = info.ID
			known[info.ID] = servedPart{metadata: info.Metadata, topics: p.Topics}
			changed = append(changed, p)
		}
	}
	for id := range known {
		if !current[id] {
			delete(known, id)
			changed = append(changed, publish.Part{ID: id})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	_ = s.Update(ctx, changed...) // without a running server, the change applies later
}

// write executes a call under the Writer's lock, and waits for the commit. So does a refusal, because a deposed leader's may be wrong.
func (t *term) write(ctx context.Context, c *call) (reply, error) {
	if err := cmp.Or(c.Request.validateChanges(), c.Move.validate()); err != nil {
		return reply{}, err
	}
	if cfg := c.Request.Config; c.Op == opChange && cfg != nil && cfg.Fenced && !c.Request.NoWait {
		t.awaitUpdate(ctx) // the publishes that are on their way from the server are still stored
	}
	w := t.writer
	committed := make(chan error, 1)
	w.Lock()
	if w.Err() != nil {
		w.Unlock()
		return reply{}, errNoLeader(t.replica.name)
	}
	refusal := t.decide(c)
	w.After(func(err error) { committed <- err })
	w.Unlock()

	err := await(ctx, committed)
	switch {
	case err != nil && refusal != nil:
		return reply{}, errNoLeader(t.replica.name)
	case err != nil:
		return reply{}, fmt.Errorf("%w: shard %s has not confirmed the commit: %v", ErrUnknown, t.replica.name, err)
	case c.Op == opList:
		return reply{Parts: t.listParts()}, refusal
	case c.Op == opChange && c.Request.Config != nil && !c.Request.Config.Replica && !c.Request.NoWait && refusal == nil:
		t.awaitUpdate(ctx)
	}
	return reply{}, refusal
}

// decide adds the records of a call, or returns why it has added none. The caller holds the Writer's lock.
func (t *term) decide(c *call) error {
	r := &c.Request
	tail := t.writer.Tail(r.Part)
	addsEntries := len(r.Append)+len(r.Restore) > 0
	switch {
	case c.Fence != 0 && c.Fence != t.fence.Load():
		return fmt.Errorf("%w: shard %s has removed a log, or has a new leader", ErrConflict, t.replica.name)
	case c.Op == opMove:
		return t.decideMove(c, tail)
	case c.Op == opCreate && r.Config != nil:
		_ = t.writer.Create(r.Part, *r.Config, time.Now()) // it may exist
		return nil
	case c.Op == opRemove, c.Op == opList:
		t.fence.Store(shard.NewID())
		if tail != nil {
			tail.Remove()
		}
		return nil
	case tail == nil:
		return ErrNoPart
	case tail.Move().Closed:
		return errMoving
	case r.IfLeader != (Leadership{}) && r.IfLeader != t.leadership:
		return fmt.Errorf("%w: shard %s has a new leader", ErrConflict, t.replica.name)
	case addsEntries && t.writer.Full() && !r.Part.Control() && !IsAuxiliary(r.Part): // failovers and deletions must not depend on free space
		return t.errFull()
	case addsEntries && t.writer.Queued() >= maxQueuedBytes:
		return fmt.Errorf("%w: shard %s is overloaded", ErrUnavailable, t.replica.name)
	}
	if err := r.check(tail); err != nil {
		return err
	}
	r.apply(tail)
	if r.Sync {
		t.writer.Sync()
	}
	return nil
}

func (t *term) errFull() error {
	return fmt.Errorf("%w on broker %s; enlarge it, or lower the retention of its logs", ErrFull, t.replica.engine.cfg.Broker)
}

func (t *term) listParts() []shard.Info {
	infos := slices.DeleteFunc(t.replica.Parts(), func(info shard.Info) bool { return info.ID == directoryID })
	for i, info := range infos {
		infos[i] = shard.Info{ID: info.ID, Created: info.Created, Move: info.Move}
	}
	return infos
}

func await(ctx context.Context, result <-chan error) error {
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
