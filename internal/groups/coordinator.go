package groups

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/internal/groups/deadletters"
	"geomq/internal/logs"
	"geomq/internal/peers"
	"geomq/mirror"
)

// Deps are the dependencies of a Coordinator.
type Deps struct {
	Config    *configs.Config
	Positions *Positions
	Dead      *deadletters.Store
	Lead      logs.Leadership
	Regions   peers.Regions
	Peers     Peers
	Node      Node
	Log       *slog.Logger
	Workers   Workers
	Queues    Queues
	Events    logs.Recorder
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

// Peers reaches the admin APIs of other regions.
type Peers interface {
	Holder(ctx context.Context, region geo.Region) (*admin.Client, error)
}

// Coordinator runs the consumer groups of a node.
type Coordinator struct {
	Deps
	known     chan struct{} // closed after the initial position sync with other regions
	knownOnce sync.Once

	durables durableCache

	mu     sync.Mutex            // guards the following fields
	purged map[string]geo.Offset // by stream: the offset through which an operator purged it
	logs   map[geo.CommitLog]*groupLog
	// clients holds each region's latest definition with client settings, by group.
	clients map[string]map[geo.Region]*group.Definition
}

// New returns a Coordinator. It is called before the node's logs are opened.
func New(deps Deps) *Coordinator {
	return &Coordinator{Deps: deps, known: make(chan struct{}), purged: map[string]geo.Offset{}, logs: map[geo.CommitLog]*groupLog{},
		clients: map[string]map[geo.Region]*group.Definition{}}
}

// groupLog is a log and the local status of its groups.
type groupLog struct {
	*logs.Log
	coord   *Coordinator
	arrival arrival // replicas only

	mu             sync.Mutex        // guards the maps below, which are keyed by group
	problems       map[string]string // why reconciliation fails
	stuck          map[string]string // why a group is blocked
	refusedLetters map[string]string // why dead letters were refused
	redelivered    map[string]uint64 // number of processed offsets that were redelivered
	created        map[string]bool   // the consumer is known to exist
	waits          map[string]string // the log that an ordered group must finish first
}

func (k *Coordinator) of(log *logs.Log) *groupLog {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.logs[log.ID]
	if s == nil {
		s = &groupLog{Log: log, coord: k, problems: map[string]string{}, stuck: map[string]string{}, refusedLetters: map[string]string{}, redelivered: map[string]uint64{}, created: map[string]bool{}, waits: map[string]string{}}
		k.logs[log.ID] = s
	}
	return s
}

// Replicas returns the store for a log's link. It pauses groups while late entries arrive.
func (k *Coordinator) Replicas(log *logs.Log) mirror.Replicas { return arrivals{log.Store, k.of(log)} }

// RefusedDeadLetters describes the messages of a log that could not be dead-lettered, or returns "".
func (k *Coordinator) RefusedDeadLetters(log *logs.Log) string {
	d := k.of(log)
	d.mu.Lock()
	defer d.mu.Unlock()
	return strings.Join(slices.Sorted(maps.Values(d.refusedLetters)), "; ")
}

// define applies a definition, and starts the dead-letter logs that it needs.
func (k *Coordinator) define(g *group.Definition) {
	k.Positions.Define(g)
	Applications{k}.noteClient(g)
	// Every broker protects the group from its own clients, also if it leads none of the logs.
	if on := k.logsOf(g); len(on) > 0 && !g.Deleted {
		if err := on[0].Store.Broker.ProtectGroup(g.Name); err != nil {
			k.Log.Error("clients can reconfigure a consumer group", "group", g.Name, "error", err)
		}
	} else if len(on) > 0 && g == k.Positions.Definition(g.Name) {
		on[0].Store.Broker.UnprotectGroup(g.Name)
	}
	for _, dead := range k.Dead.Made.Provide([]*group.Definition{g}) {
		k.Node.StartLog(dead)
	}
}

// logsOf returns the CommitLogs that a group consumes in this region.
func (k *Coordinator) logsOf(g *group.Definition) (on []*logs.Log) {
	for _, d := range k.Workers.Logs() {
		if serves(d, g) {
			on = append(on, d)
		}
	}
	return on
}

// consumes returns the settings of g's consumer on a log, or nil if it has none there.
func (k *Coordinator) consumes(d *logs.Log, g *group.Definition) *group.Definition {
	if serves(d, g) {
		return g
	}
	return k.Dead.Made.Retries(&d.Config, g)
}

// activeLogs returns logsOf(g) and the dead-letter logs in which retries are waiting for g.
func (k *Coordinator) activeLogs(g *group.Definition) []*logs.Log {
	on := k.logsOf(g)
	for _, d := range k.Workers.Logs() {
		if k.Dead.Made.Retries(&d.Config, g) == nil {
			continue
		}
		part := g.PartOf(d.ID, k.Config.Region)
		if k.Positions.Share(PositionKey{Group: g.Name, Part: part}, g.Start(part), d.ID.Origin).Left > 0 {
			on = append(on, d)
		}
	}
	return on
}

// NotePurge takes a control.LogDeleted record, so that purged messages do not count as expired.
// Deletions of single messages are in the log's deletion journal instead.
func (k *Coordinator) NotePurge(r control.Record) {
	if strings.HasSuffix(r.Key, fmt.Sprintf("/before/%d", r.Offset+1)) {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.purged[r.Log] = max(k.purged[r.Log], r.Offset)
	}
}

func (k *Coordinator) purgedThrough(log geo.CommitLog) geo.Offset {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.purged[log.Stream()]
}

// Streams returns a group's streams, split by whether they are assigned to this region. g is nil if the group does not
// exist.
func (k *Coordinator) Streams(name string) (g *group.Definition, here, elsewhere []string) {
	g, err := k.lookupGroup(name)
	if err != nil {
		return nil, nil, nil
	}
	self := k.Config.Region
	for _, d := range k.activeLogs(g) {
		part := g.PartOf(d.ID, self)
		turn := k.Positions.Share(PositionKey{Group: name, Part: part}, g.Start(part), d.ID.Origin).Turn
		if g.Scope == group.Everywhere || turn.Region == self {
			here = append(here, d.ID.Stream())
		} else {
			elsewhere = append(elsewhere, d.ID.Stream())
		}
	}
	return g, here, elsewhere
}

func (k *Coordinator) lookupGroup(name string) (*group.Definition, error) {
	known := k.Positions.Definition(name)
	if known == nil || known.Deleted {
		return nil, fmt.Errorf("%w: there is no group %s; see geomq group ls", admin.ErrNotFound, name)
	}
	return known, nil
}
