package master

import (
	"context"
	"errors"
	"sync"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/vote"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// answerRetryDelay separates attempts to start serving other regions.
const answerRetryDelay = 500 * time.Millisecond

// roles sequences the periods in which the node is master or slave.
type roles struct {
	mu    sync.Mutex   // guards the fields below
	now   *role        // nil between roles
	begun sys.Notifier // notified when a role begins
}

// role is one such period.
type role struct {
	ctx    context.Context
	stop   context.CancelFunc
	master bool
	work   sync.WaitGroup // goroutines that work on the own logs
}

func (r *roles) begin(ctx context.Context, master bool) *role {
	next := &role{master: master}
	next.ctx, next.stop = context.WithCancel(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.now = next
	r.begun.Notify()
	return next
}

// end cancels the current role and waits for its work.
func (r *roles) end() {
	r.mu.Lock()
	last := r.now
	r.now = nil
	r.mu.Unlock()
	if last != nil {
		last.stop()
		last.work.Wait()
	}
}

// cancelMaster cancels the current role if it is the master's. It does not wait, and end must still be called.
func (r *roles) cancelMaster() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.now != nil && r.now.master {
		r.now.stop()
	}
}

// join registers the caller with the current or next role. It returns nil if ctx is cancelled. The caller must call
// work.Done.
func (r *roles) join(ctx context.Context) *role {
	for {
		now, begun := r.enter()
		if now != nil {
			return now
		}
		select {
		case <-begun:
		case <-ctx.Done():
			return nil
		case <-time.After(tickInterval): // the role is ending
		}
	}
}

// enter is a non-blocking join. Without a current role, it returns a channel that is closed when the next begins.
func (r *roles) enter() (now *role, begun <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.now == nil || r.now.ctx.Err() != nil {
		return nil, r.begun.Receive()
	}
	r.now.work.Add(1)
	return r.now, nil
}

// isSlave reports whether the node is a slave.
func (r *roles) isSlave() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.now != nil && !r.now.master
}

// WithinRole runs work in the current role, which cancels and waits for it when it ends. Between roles it does nothing.
func (r *roles) WithinRole(ctx context.Context, work func(context.Context)) {
	if now, _ := r.enter(); now != nil {
		defer now.work.Done()
		work(now.ctx)
	}
}

// follow starts the slave role.
func (m *Member) follow(ctx context.Context) { m.begin(ctx, false) }

// lead starts the master role, in which the logs are opened like any origin's.
func (m *Member) lead(ctx context.Context, a vote.Opening) {
	m.Log.Info("this node was elected master and is opening the logs", "term", a.Term.String())
	m.Broker.SetDeposed(false)
	m.term.begin(a)
	for _, l := range m.all() {
		l.rate = writeRate{}
	}
	afterAlone := m.inherit(a)
	r := m.begin(ctx, true)
	r.work.Go(func() { m.answer(r.ctx) })
	r.work.Go(func() { m.runDoubleWrite(r.ctx, afterAlone) })
}

func (m *Member) begin(ctx context.Context, master bool) *role {
	m.Queues.ResetRoutes()
	if err := m.withhold(master); err != nil {
		m.Log.Error("clients may read at this slave what only the master should give out", "error", err)
	}
	return m.roles.begin(ctx, master)
}

// answer starts serving the links of other regions.
func (m *Member) answer(ctx context.Context) {
	task := sys.Task{Name: "serve the links of other regions"}
	task.Retry(ctx, answerRetryDelay, func() error {
		defer task.Connected(ctx)()
		return m.ServeLinks(ctx)
	})
}

// Work runs one of the region's own logs in the node's current role, until ctx is cancelled.
func (m *Member) Work(ctx context.Context, log *logs.Log) {
	for ctx.Err() == nil {
		now := m.join(ctx)
		if now == nil {
			return
		}
		m.workAs(ctx, now, log)
		now.work.Done()
	}
}

// workAs runs a log until the role ends or the log is removed. At shutdown, ctx is cancelled before the master has
// handed over. The log must outlast ctx then, or a slave that is not connected could not catch up.
func (m *Member) workAs(ctx context.Context, now *role, log *logs.Log) {
	working, stop := context.WithCancel(now.ctx)
	defer stop()
	unregister := context.AfterFunc(ctx, func() {
		if errors.Is(context.Cause(ctx), sys.ErrKeyRemoved) {
			stop()
		}
	})
	defer unregister()
	if now.master {
		log.Master.Store(true)
		m.Workers.Lead(working, log)
		log.Master.Store(false)
	} else {
		m.Workers.Copy(working, log)
	}
	<-working.Done() // the worker may return early
}

// Writes implements logs.Role. It is always true, because work on own logs runs within a role.
func (m *Member) Writes(context.Context, *logs.Log) bool { return true }

// WhileWriter implements logs.Role. Work on own logs ends with the node's role, so nothing is checked.
func (m *Member) WhileWriter(ctx context.Context, _ *logs.Log, _ func() bool, work func(context.Context)) {
	work(ctx)
}

// StreamLeader implements logs.Role. Each node has a standalone broker.
func (m *Member) StreamLeader(b *broker.Broker, _ geo.CommitLog) (string, bool) {
	return b.Name(), true
}

// Alone implements logs.Role.
func (m *Member) Alone() bool { return false }

// SharesStreams implements logs.Role.
func (m *Member) SharesStreams() bool { return false }

// HasStandbys implements logs.Role.
func (m *Member) HasStandbys() bool { return true }

// LedgerOwner implements logs.Role.
func (m *Member) LedgerOwner() string { return m.Config.Node }
