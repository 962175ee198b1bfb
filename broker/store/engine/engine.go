package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/log/part"
	"geomq/broker/store/commitlog"
	"geomq/broker/store/consensus"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/internal/sys"
)

// Engine is the storage of one broker. It implements part.Stores.
type Engine struct {
	cfg       Config
	solo      string // the name of the shard without consensus
	logs      commitlog.Options
	tasks     *taskGroup
	transport *transport
	ballast   *ballast
	// pending has a channel for the reply to each call of another broker, by its ID.
	pending sync.Map
	// moves has the IDs of the moves of which this broker is the mover.
	moves sync.Map
	// located has the last leader that locate has found for each shard, and followerEnds the last inventory.Ends of each broker.
	located, followerEnds sync.Map
	// searches has the running search for the leader of each shard.
	searches sync.Map
	// retrying counts the requests that wait for another attempt.
	retrying atomic.Int64
	// behind names the shard that catchUp waits for, or is nil.
	behind  atomic.Pointer[string]
	stalled atomic.Bool

	// closing is set once the broker must take over no leadership and no producers.
	closing  atomic.Bool
	handOver sync.Once

	// directory is replaced under mu, and changed then notifies.
	directory atomic.Pointer[directory]
	changed   sys.Notifier

	mu sync.Mutex
	// shards has an entry from before a shard's directory is created until after it is removed. See receive.
	shards map[string]*supervisor
	// sorted has the shards in the order of their names, or is nil after a change. It is never modified.
	sorted []*supervisor
}

var _ part.Stores = (*Engine)(nil)

// Open starts an Engine, and returns once it has tried to open each of its shards. It reports lasting failures through ctx, and
// runs until Close.
func Open(ctx context.Context, cfg Config) (*Engine, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	found, err := shard.List(cfg.FS)
	if err != nil {
		return nil, fmt.Errorf("find the shards: %w", err)
	}
	e := &Engine{cfg: cfg, solo: soloShard(cfg.Broker), tasks: newTaskGroup(ctx), shards: map[string]*supervisor{}}
	e.ballast = newBallast(cfg.FS, cfg.MinFree)
	e.logs = commitlog.Options{FS: e.ballast, Cache: commitlog.NewCache(cfg.CacheBytes), CPU: &cpuGauge{isQueued: sys.HasRunnableGoroutine}}
	e.transport = newTransport(e.tasks, cfg.Broker, cfg.System, e.receive)
	e.directory.Store(newDirectory(cfg.Region, shard.Info{}))

	e.mu.Lock()
	e.startShard(e.solo, false)
	for _, name := range found {
		if name == controlShard || copiesOf(name) > 1 {
			e.startShard(name, cfg.Copied)
		}
	}
	e.startPlacedShards()
	e.mu.Unlock()
	for _, s := range e.supervisors() {
		<-s.attempted
	}
	e.tasks.start(e.transport.listen)
	e.tasks.start(e.ballast.run)
	e.tasks.start(e.expireCache)
	if len(cfg.Region) > 0 {
		e.behind.Store(new(controlShard))
		e.tasks.start(e.catchUp)
	}
	if len(cfg.Region) > 0 && cfg.Stalled != nil {
		e.tasks.start(e.watchDisk)
	}
	return e, nil
}

// cacheExpiry is the time after which an unused chunk leaves the cache. It may stay for twice as long.
const cacheExpiry = 5 * time.Second

// expireCache lets an idle broker return its memory.
func (e *Engine) expireCache(ctx context.Context) {
	for sys.Tick(ctx, cacheExpiry) {
		e.logs.Cache.Expire()
	}
}

// Close hands over the shards that this broker leads, and has each shard write a checkpoint. It is idempotent.
func (e *Engine) Close() error {
	e.handOver.Do(func() {
		e.closing.Store(true)
		var handovers sync.WaitGroup
		for _, s := range e.supervisors() {
			// After a failure, the other members elect a leader.
			handovers.Go(func() { _, _ = e.ask(e.tasks.ctx, e.cfg.Broker, &call{Op: opHandOver, Shard: s.name}) })
		}
		handovers.Wait()
	})
	return e.stop()
}

func (e *Engine) stop() error {
	e.tasks.stop()
	var errs []error
	for _, s := range e.supervisors() {
		errs = append(errs, s.stopErr)
	}
	return errors.Join(errs...)
}

// SetRegion replaces the list of the cluster's brokers. Call it at every broker. The control shard follows the list, and the other
// shards follow SetBrokers. To leave a broker out is to declare its disk lost for good, so evacuate it first.
func (e *Engine) SetRegion(brokers []string) {
	e.updateDirectory(func(old *directory) *directory { return newDirectory(brokers, old.info) })
}

func (e *Engine) updateDirectory(update func(old *directory) *directory) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.directory.Store(update(e.directory.Load()))
	e.startPlacedShards()
	e.changed.Notify()
}

// startPlacedShards starts this broker's missing members. The caller holds e.mu.
func (e *Engine) startPlacedShards() {
	for name, brokers := range e.directory.Load().placements {
		if e.shards[name] == nil && slices.Contains(brokers, e.cfg.Broker) {
			e.startShard(name, false)
		}
	}
}

func (e *Engine) supervisors() []*supervisor {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.sorted == nil {
		e.sorted = slices.SortedFunc(maps.Values(e.shards), func(a, b *supervisor) int { return cmp.Compare(a.name, b.name) })
	}
	return e.sorted
}

// replica returns this broker's copy of a shard, or nil unless it is open.
func (e *Engine) replica(name string) (r *replica, hasFiles bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if s := e.shards[name]; s != nil {
		return s.replica.Load(), true
	}
	return nil, false
}

// receive handles a message of another broker.
//
// A founding leaves out a broker that reports no member, so a broker with files must never report that, even if it cannot open them.
// The entry in e.shards precedes the files. If they are created right after the answer, the new member has an empty log, and
// its own probes make it join that founding.
func (e *Engine) receive(from, lane string, data []byte) {
	switch lane {
	case laneCalls:
		e.receiveCall(from, data)
		return
	case laneReplies:
		e.receiveReply(data)
		return
	}
	r, hasFiles := e.replica(lane)
	if r != nil && r.member != nil {
		r.member.Receive(from, data)
	}
	if hasFiles {
		return
	}
	if answer := consensus.AnswerAbsent(data); answer != nil {
		e.transport.send(from, lane, answer)
	}
}

// shardOf returns the shard of a part as far as this broker knows, or "". Its copy of the directory may lag behind its other shards.
func (e *Engine) shardOf(d *directory, id geo.CommitLog) string {
	if d.isStandalone() {
		return e.solo
	}
	if name := d.shardOf(id); name != "" {
		return name
	}
	for _, s := range e.supervisors() {
		if r := s.replica.Load(); r != nil && r.has(id) {
			return s.name
		}
	}
	return ""
}

// Open implements part.Stores.
func (e *Engine) Open(id geo.CommitLog) (part.Store, error) {
	r, _ := e.replica(e.shardOf(e.directory.Load(), id))
	if r == nil || !r.has(id) {
		return nil, part.ErrNoCopy
	}
	return r.Read(id)
}

// Leads implements part.Stores.
func (e *Engine) Leads(id geo.CommitLog) bool {
	r, _ := e.replica(e.shardOf(e.directory.Load(), id))
	return r != nil && r.leads(time.Now()) && r.has(id)
}

// Shards describes this broker's copies of shards, in the order of their names.
func (e *Engine) Shards() (all []Status) {
	for _, s := range e.supervisors() {
		all = append(all, s.report().Status)
	}
	return all
}

// Placements returns the brokers of each replicated shard, according to this broker's copy of the directory. The caller must not
// modify them.
func (e *Engine) Placements() map[string][]string { return e.directory.Load().placements }

// taskGroup has the goroutines of an Engine.
type taskGroup struct {
	ctx     context.Context
	cancel  context.CancelFunc
	mu      sync.Mutex // held to start a goroutine, and to cancel ctx
	running sync.WaitGroup
}

func newTaskGroup(ctx context.Context) *taskGroup {
	g := new(taskGroup)
	g.ctx, g.cancel = context.WithCancel(context.WithoutCancel(ctx))
	return g
}

// start runs a task, and reports false if the group has been stopped.
func (g *taskGroup) start(task func(context.Context)) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ctx.Err() != nil {
		return false
	}
	g.running.Go(func() { task(g.ctx) })
	return true
}

func (g *taskGroup) stop() {
	g.mu.Lock()
	g.cancel()
	g.mu.Unlock()
	g.running.Wait()
}
