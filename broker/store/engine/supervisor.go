package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/store/consensus"
	"geomq/broker/store/shard"
	"geomq/broker/store/vfs"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	minReopenDelay = 100 * time.Millisecond
	maxReopenDelay = 10 * time.Second
)

// Status describes a broker's copy of a shard.
type Status struct {
	Shard string
	// Error says why the copy is closed, and what to do.
	Error string `json:",omitzero"`
	// Stuck is set if the last attempt to open the copy has failed.
	Stuck bool `json:",omitzero"`
	// Status is zero for a shard with one copy, except for its Leader.
	consensus.Status
	// Applied is the index of the last entry that the copy has applied.
	Applied uint64
}

// IsSingleCopy reports whether the shard is the one without consensus.
func (s Status) IsSingleCopy() bool { return copiesOf(s.Shard) == 1 }

// supervisor keeps a shard open.
type supervisor struct {
	engine *Engine
	name   string
	// copied is consensus.Config.Copied, until the shard has been opened.
	copied bool
	// committed is shard.Options.Committed.
	committed uint64
	// attempted is closed after the first attempt to open the shard.
	attempted chan struct{}
	replica   atomic.Pointer[replica] // nil while the shard is closed
	failure   atomic.Pointer[string]
	stuck     atomic.Bool
	// stopErr is the error of the last checkpoint. It is valid once the engine has stopped.
	stopErr error
}

// startShard opens a shard, which creates it if it has no files. The caller holds e.mu.
func (e *Engine) startShard(name string, copied bool) {
	s := &supervisor{engine: e, name: name, copied: copied, attempted: make(chan struct{})}
	e.shards[name] = s
	e.sorted = nil
	e.ballast.resize(len(e.shards), e.cfg.CheckpointBytes)
	e.tasks.start(s.run)
}

// run returns when ctx is cancelled, or when the shard's files are gone.
func (s *supervisor) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // it ends the report
	e := s.engine
	task := sys.Task{Name: "run a shard", Log: s.name}
	attempted := sync.OnceFunc(func() { close(s.attempted) })
	backoff := sys.Backoff{Min: minReopenDelay, Max: maxReopenDelay}
	var failedAt time.Time
	for ok := true; ok; ok = sys.Sleep(ctx, backoff.Next()) {
		r, err := s.open()
		s.stuck.Store(err != nil)
		if err == nil {
			attempted()
			disconnected := task.Connected(ctx)
			err = s.runAndClose(ctx, r)
			disconnected()
		}
		if err == nil {
			s.forget()
			return
		}
		err = s.explain(err)
		s.failure.Store(new(err.Error()))
		attempted()
		if ctx.Err() != nil {
			s.stopErr = err
			return
		}
		if time.Since(failedAt) > 2*maxReopenDelay {
			e.cfg.Log.Error("a shard has failed, and is opened again", "error", err)
			backoff.Reset()
			if e.cfg.Failed != nil {
				e.cfg.Failed(err)
			}
		}
		failedAt = time.Now()
		if vfs.IsFull(err) {
			err = errors.Join(err, e.ballast.release())
		}
		task.Report(ctx, err)
	}
}

func (s *supervisor) explain(err error) error {
	advice := "check the disk; a broker of a cluster can also be restarted on an empty one"
	if vfs.IsFull(err) {
		advice = "enlarge the disk, or lower the retention of its logs"
	}
	return fmt.Errorf("shard %s on broker %s: %w; %s", s.name, s.engine.cfg.Broker, err, advice)
}

func (s *supervisor) open() (*replica, error) {
	e := s.engine
	r := &replica{engine: e, name: s.name}
	options := shard.Options{
		Dir: s.name, Logs: e.logs, CheckpointBytes: e.cfg.CheckpointBytes, MinFree: e.cfg.MinFree, Log: e.cfg.Log.With("shard", s.name),
	}
	options.Repaired = e.cfg.Repaired
	if copiesOf(s.name) == 1 {
		options.Dir = soloDir
		options.Committed = s.committed
		solo, err := shard.OpenSolo(options)
		if err != nil {
			return nil, err
		}
		r.Shard = solo.Shard
		r.driver = solo
	} else {
		send := func(broker string, data []byte) { e.transport.send(broker, s.name, data) }
		member, err := consensus.Open(consensus.Config{
			Shard: options, Broker: e.cfg.Broker, Send: send, Copied: s.copied,
			AnnounceCommits: s.name == controlShard, // every broker acts on its own copy of the directory and of the control logs
		})
		if err != nil {
			return nil, err
		}
		r.Shard = member.Shard
		r.driver = member
		r.member = member
	}
	s.copied = false
	s.replica.Store(r)
	return r, nil
}

// runAndClose returns nil if ctx was cancelled, or if the shard's files are gone.
func (s *supervisor) runAndClose(ctx context.Context, r *replica) error {
	following, cancel := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	tasks.Go(func() { r.follow(following) })
	if r.member != nil {
		tasks.Go(func() { r.relieve(following) })
	}
	err := r.driver.Run(ctx)
	s.replica.Store(nil)
	s.committed = r.Applied().Index
	cancel()
	tasks.Wait()
	if errors.Is(err, consensus.ErrRemoved) || errors.Is(err, consensus.ErrSuperseded) {
		err = nil
	}
	return cmp.Or(err, r.driver.Close())
}

// forget removes a shard without files, and starts a new member if the shard is still placed here.
func (s *supervisor) forget() {
	e := s.engine
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.tasks.ctx.Err() == nil {
		delete(e.shards, s.name)
		e.sorted = nil
		e.ballast.resize(len(e.shards), e.cfg.CheckpointBytes)
		e.startPlacedShards()
	}
}

func (s *supervisor) report() shardReport {
	report := shardReport{Status: Status{Shard: s.name}}
	r := s.replica.Load()
	if r == nil {
		report.Error = "the shard is not open"
		report.Stuck = s.stuck.Load()
		if failure := s.failure.Load(); failure != nil {
			report.Error = *failure
		}
		return report
	}
	report.Leader = s.engine.cfg.Broker
	if r.member != nil {
		report.Status.Status = r.member.Status()
	}
	report.Applied = r.Applied().Index
	if t := r.currentTerm(); t != nil {
		report.Fence = t.fence.Load()
	}
	return report
}

// replica is a shard between its opening and its closing.
type replica struct {
	*shard.Shard
	engine *Engine
	name   string
	// driver is a shard.Solo, or member.
	driver interface {
		Run(context.Context) error
		Confirm(done func(error))
		Close() error
	}
	member *consensus.Member
	// term is the last one that this broker has led, or nil.
	term atomic.Pointer[term]
	// listed is the last result of parts.
	listed atomic.Pointer[partList]
	rounds readRounds
}

// has reports whether the shard has a part that no move has closed.
func (r *replica) has(id geo.CommitLog) bool {
	info, found := r.Part(id)
	return found && !info.Move.Closed
}

func (r *replica) leads(now time.Time) bool {
	if r.member != nil {
		return r.member.Leads(now)
	}
	return r.Writer() != nil
}

// follow starts a term for each Writer, passes the placement to the member, and takes the directory from the control shard.
func (r *replica) follow(ctx context.Context) {
	e := r.engine
	var terms sync.WaitGroup
	defer terms.Wait()
	var placed consensus.Placement
	for ctx.Err() == nil {
		shardChanged := r.Changed()
		r.shareDirectory()
		directoryChanged := e.changed.Receive()

		w := r.Writer()
		if last := r.term.Load(); w != nil && (last == nil || last.writer != w) {
			t := newTerm(r, w)
			r.term.Store(t)
			terms.Go(func() { t.run(ctx) })
		}
		if p := r.placement(w != nil); len(p.Brokers) > 0 && !isSamePlacement(p, placed) {
			r.member.Place(p)
			placed = p
		}
		select {
		case <-shardChanged:
		case <-directoryChanged:
		case <-ctx.Done():
		}
	}
}

// shareDirectory passes the control shard's directory to the engine.
func (r *replica) shareDirectory() {
	if r.name != controlShard {
		return
	}
	r.engine.updateDirectory(func(old *directory) *directory {
		info, _ := r.Part(directoryID)
		return newDirectory(old.region, info)
	})
}

// placement has no brokers unless the directory places the shard. A leader keeps its member, because it would otherwise step down
// without draining its producers. Its successor asks for a handover, and then removes it.
func (r *replica) placement(leads bool) consensus.Placement {
	d := r.engine.directory.Load()
	brokers := d.placements[r.name]
	if len(brokers) > 0 && leads {
		brokers = distinct(brokers, []string{r.engine.cfg.Broker})
	}
	return consensus.Placement{Brokers: brokers, Region: d.region}
}

func isSamePlacement(a, b consensus.Placement) bool {
	return slices.Equal(a.Brokers, b.Brokers) && slices.Equal(a.Region, b.Region)
}
