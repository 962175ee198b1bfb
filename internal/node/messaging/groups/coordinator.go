package groups

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/groups/deadletters"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/peers"
	"geomq/internal/sys"
	"geomq/mirror"
)

// Deps are the dependencies of a Coordinator.
type Deps struct {
	*service.Shared
	Positions *Positions
	Dead      *deadletters.Store
	Regions   peers.Regions
	Node      Node
	Workers   Workers
	Queues    Queues
	Control   ControlLogs
}

// Workers provides the node's running logs.
type Workers interface {
	logs.Set
	// LinkPaused reports whether an operator has paused a log's link.
	LinkPaused(*logs.Log) bool
}

// Queues provides the current layout of a log at an origin, which an operator may have changed.
type Queues interface {
	SpreadOf(log configs.Log, origin geo.Region) geo.Spread
}

// Node is the node that runs the Coordinator.
type Node interface {
	// GroupsOf returns the groups that a team may use.
	GroupsOf(team string) []string
	// SendUpdate sends a position update to a region, or to a node by name, and returns the reply.
	SendUpdate(ctx context.Context, to geo.Region, update []byte) (reply []byte, err error)
	// StartLog starts a dead-letter log.
	StartLog(configs.Log)
}

// Coordinator runs the consumer groups of a node.
type Coordinator struct {
	Deps
	Tombstones   *Tombstones
	Applications *Applications
	CopyWindows  CopyWindows

	started  time.Time // precedes the entries that this node writes
	sync     *positionSync
	durables durableCache
	// defining makes a change of the definitions atomic with its effects on the broker. It is taken before mu, and before
	// the lock of Applications.
	defining sync.Mutex
	// resetting keeps the workers of two logs from recording the same revision of a group. It is taken before defining.
	resetting sync.Mutex

	mu     sync.Mutex            // guards the following fields
	purged map[string]geo.Offset // keyed by stream: the offset through which an operator purged it
	logs   map[geo.CommitLog]*groupLog
}

// New returns a Coordinator. It is called before the node's logs are opened.
func New(deps Deps) *Coordinator {
	c := &Coordinator{Deps: deps, started: time.Now(), purged: map[string]geo.Offset{}, logs: map[geo.CommitLog]*groupLog{}}
	c.Tombstones = newTombstones(deps, c)
	c.Applications = newApplications(c)
	c.sync = newPositionSync(deps.Shared, deps.Positions, deps.Node)
	return c
}

// Run exchanges group positions with other nodes, and saves them, and applies reloads to the definitions, until ctx is cancelled.
func (c *Coordinator) Run(ctx context.Context) {
	var following sync.WaitGroup
	defer following.Wait()
	following.Go(func() { c.followTopics(ctx) })
	following.Go(func() { sys.Supervise(ctx, c.sync.targets, c.sync.sendBookmarks) })
	c.sync.run(ctx)
}

// groupLog is a log and the local status of its groups.
type groupLog struct {
	*logs.Log
	coord   *Coordinator
	arrival arrival // replicas only
	skips   skipCounts
	found   atomic.Pointer[foundLog] // a cache for recentLookup
	status  statusTable
}

func (c *Coordinator) of(log *logs.Log) *groupLog {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.logs[log.ID]
	if s == nil {
		s = &groupLog{Log: log, coord: c}
		c.logs[log.ID] = s
	}
	return s
}

type foundLog struct {
	logs.Stored
	at time.Time
}

// recentLookup is like Lookup, but may return a result of the last second. A lookup is a request in a cluster, and applications
// create their groups by the hundred.
func (l *groupLog) recentLookup(ctx context.Context) (logs.Stored, error) {
	if found := l.found.Load(); found != nil && time.Since(found.at) < time.Second {
		return found.Stored, nil
	}
	held, err := l.Lookup(ctx)
	if err == nil {
		l.found.Store(&foundLog{held, time.Now()})
	}
	return held, err
}

// isCreated reports whether the current incarnation of a group is known to have a consumer.
func (l *groupLog) isCreated(name string) bool {
	g := l.coord.Positions.Definition(name)
	return g != nil && l.status.isCreated(g)
}

func (l *groupLog) hasConsumer(ctx context.Context, name string) bool {
	held, err := l.recentLookup(ctx)
	if err == nil {
		_, err = held.Consumer(ctx, name)
	}
	return err == nil
}

// ForgetLog drops the state of a log that was removed from this node.
func (c *Coordinator) ForgetLog(id geo.CommitLog) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.logs, id)
}

// Replicas returns the store for a log's link. It pauses groups while late entries arrive.
func (c *Coordinator) Replicas(log *logs.Log) mirror.Replicas { return arrivals{log.Store, c.of(log)} }

// RefusedDeadLetters describes the messages of a log that could not be dead-lettered, or returns "".
func (c *Coordinator) RefusedDeadLetters(log *logs.Log) string {
	return strings.Join(c.of(log).status.refusedLetters(), "; ")
}

// define applies a definition, and starts the dead-letter logs that it needs.
func (c *Coordinator) define(g *group.Definition) {
	c.defining.Lock()
	c.apply(g)
	c.defining.Unlock()
	c.startDeadLetterLogs(g)
}

// defineRecorded implements definer.
func (c *Coordinator) defineRecorded(id recordID, r record) (current bool) {
	g := r.definition
	// A horizon between these two steps would drop the record and leave the definition.
	c.defining.Lock()
	current = c.Positions.note(g.Name, id, r)
	if current {
		c.apply(g)
	}
	c.defining.Unlock()
	if current {
		c.startDeadLetterLogs(g)
	}
	return current
}

// forget implements definer.
func (c *Coordinator) forget(expire func() (forgotten []string)) {
	c.defining.Lock()
	defer c.defining.Unlock()
	forgotten := expire()
	if len(forgotten) == 0 {
		return
	}
	if running := c.Workers.Logs(); len(running) > 0 {
		running[0].Store.Broker.Gate().Forget(forgotten)
	}
	c.Applications.forgetClients(forgotten)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range forgotten {
		c.Dead.Forget(name)
		for _, l := range c.logs {
			l.status.forgetGroup(name)
		}
	}
}

// apply requires c.defining to be held.
func (c *Coordinator) apply(g *group.Definition) {
	c.Positions.Define(g)
	c.Applications.noteClient(g)
	// Every broker protects the group from its own clients, also if it leads none of the logs.
	if on := c.logsOf(g); len(on) > 0 && !g.Deleted {
		on[0].Store.Broker.Gate().Protect(g.Name)
	} else if len(on) > 0 && g == c.Positions.Definition(g.Name) {
		on[0].Store.Broker.Gate().Unprotect(g.Name)
	}
}

func (c *Coordinator) startDeadLetterLogs(g *group.Definition) {
	for _, dead := range c.Dead.Logs.Ensure([]*group.Definition{g}) {
		c.Node.StartLog(dead)
	}
}

// serves reports whether g consumes the log.
func serves(log *logs.Log, g *group.Definition) bool {
	return !log.ID.Log.Internal() && g.Consumes(log.Current().Topics)
}

// logsOf returns the CommitLogs that a group consumes in this region.
func (c *Coordinator) logsOf(g *group.Definition) (on []*logs.Log) {
	for _, log := range c.Workers.Logs() {
		if serves(log, g) {
			on = append(on, log)
		}
	}
	return on
}

// consumes returns the settings of g's consumer on a log, or nil if it has none there.
func (c *Coordinator) consumes(log *logs.Log, g *group.Definition) *group.Definition {
	if serves(log, g) {
		return g
	}
	return c.Dead.Logs.Retries(&log.Config, g)
}

// activeLogs returns logsOf(g) and the dead-letter logs in which retries are waiting for g.
func (c *Coordinator) activeLogs(g *group.Definition) []*logs.Log {
	return c.activeAmong(c.Workers.Logs(), g)
}

// activeAmong is like activeLogs for some of the node's logs.
func (c *Coordinator) activeAmong(candidates []*logs.Log, g *group.Definition) []*logs.Log {
	var served, retried []*logs.Log
	for _, log := range candidates {
		if serves(log, g) {
			served = append(served, log)
		}
		if c.Dead.Logs.Retries(&log.Config, g) == nil {
			continue
		}
		part := g.PartOf(log.ID, c.Config.Region)
		if c.Positions.Share(PositionKey{Group: g.Name, Part: part}, g.Start(part), log.ID.Origin).Lag > 0 {
			retried = append(retried, log)
		}
	}
	return append(served, retried...)
}

// NotePurge takes a control.LogDeleted record, so that purged messages do not count as expired.
// Deletions of single messages are in the log's deletion journal instead.
func (c *Coordinator) NotePurge(r control.Record) {
	if logs.RemovalOf(r) == logs.Purged {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.purged[r.Log] = max(c.purged[r.Log], r.Offset)
	}
}

func (c *Coordinator) purgedThrough(log geo.CommitLog) geo.Offset {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.purged[log.Stream()]
}

func (c *Coordinator) lookupGroup(name string) (*group.Definition, error) {
	known := c.Positions.Definition(name)
	if known == nil || known.Deleted {
		return nil, noGroupError(name)
	}
	return known, nil
}

// lookupGroupFor is like lookupGroup for the caller of an operation. For a team, a group exists only if it consumes one
// of the team's logs.
func (c *Coordinator) lookupGroupFor(ctx context.Context, name string) (*group.Definition, error) {
	g, err := c.lookupGroup(name)
	team := api.TeamOf(ctx)
	if err != nil || team == nil {
		return g, err
	}
	for _, log := range c.Workers.Logs() {
		if c.consumes(log, g) != nil && team.UsesGroup(name, log.ID.Log) {
			return g, nil
		}
	}
	return nil, noGroupError(name)
}

func noGroupError(name string) error {
	return fmt.Errorf("%w: there is no group %s; see geomq group ls", api.ErrNotFound, name)
}
