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
	"geomq/geo/states"
	"geomq/mirror"
	"geomq/node/groups/deadletters"
	"geomq/node/groups/positions"
	"geomq/node/lead"
	"geomq/node/logs"
)

// Deps are what a Keeper needs of its node.
type Deps struct {
	Config    *configs.Config
	Positions *positions.Table
	Dead      *deadletters.Keeper
	Lead      lead.Lead
	Regions   Regions
	Peers     Peers
	Teams     Teams
	Log       *slog.Logger

	// Logs are all that the node has, control logs too.
	Logs func() []*logs.Log
	// Spread returns the current queues and key of a log at its origin, which an operator may have changed.
	Spread func(*logs.Log) geo.Spread
	// Paused reports whether an operator has paused the link of a log.
	Paused func(*logs.Log) bool
	// Record writes into the region's control log.
	Record func(control.Record) (written <-chan struct{})
	// Tell brings news to a region, or to a node by its name, and returns the answer.
	Tell func(ctx context.Context, to geo.Region, news []byte) (answer []byte, err error)
	// Begin has the node take up a log that no configuration names.
	Begin func(configs.Log)
}

// Regions is what a node knows of regions.
type Regions interface {
	// Standings is what is decided about them; the channel is closed when there is news.
	Standings() (states.Table, <-chan struct{})
	// Silent are those that don't answer.
	Silent() []geo.Region
}

// Peers reaches the admin APIs of other regions.
type Peers interface {
	Holder(ctx context.Context, region geo.Region) (*admin.Client, error)
}

// Teams knows the rights of teams.
type Teams interface {
	// GroupsOf returns the groups that a team may use.
	GroupsOf(team string) []string
}

// Keeper looks after the consumer groups of a node.
type Keeper struct {
	Deps
	known chan struct{} // closed when the other regions have told what they know of groups
	asked sync.Once

	durables durableCache

	mu     sync.Mutex            // guards the following fields
	purged map[string]geo.Offset // by stream: the offset through which an operator purged it
	logs   map[geo.CommitLog]*served
	// clients holds each region's latest definition with client settings, by group.
	clients map[string]map[geo.Region]*group.Definition
}

// New is the Keeper of a node whose logs are not open yet.
func New(deps Deps) *Keeper {
	return &Keeper{Deps: deps, known: make(chan struct{}), purged: map[string]geo.Offset{}, logs: map[geo.CommitLog]*served{},
		clients: map[string]map[geo.Region]*group.Definition{}}
}

// served is a log on which groups may work, and what is known of them there.
type served struct {
	*logs.Log
	keeper  *Keeper
	arrival arrival // at a replica

	mu       sync.Mutex        // guards what follows
	problems map[string]string // why a group can't be looked after
	stuck    map[string]string // why a group is blocked
	unburied map[string]string // what became no dead letters, and why, by group
	again    map[string]uint64 // offsets that were given out again, by group
	made     map[string]bool   // groups that have a consumer, as this node knows
	waits    map[string]string // for which log a group waits that has strict order
}

func (k *Keeper) of(log *logs.Log) *served {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.logs[log.ID]
	if s == nil {
		s = &served{Log: log, keeper: k, problems: map[string]string{}, stuck: map[string]string{}, unburied: map[string]string{}, again: map[string]uint64{}, made: map[string]bool{}, waits: map[string]string{}}
		k.logs[log.ID] = s
	}
	return s
}

// Replicas are those of a log that a link writes: members of its groups wait for what comes back.
func (k *Keeper) Replicas(log *logs.Log) mirror.Replicas { return arrivals{log.Store, k.of(log)} }

// Undone says what groups gave up of a log and could not be made dead letters, or nothing.
func (k *Keeper) Undone(log *logs.Log) string {
	d := k.of(log)
	d.mu.Lock()
	defer d.mu.Unlock()
	return strings.Join(slices.Sorted(maps.Values(d.unburied)), "; ")
}

// define takes in a definition, and the node begins with logs for dead letters that it needs.
func (k *Keeper) define(g *group.Definition) {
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
		k.Begin(dead)
	}
}

// logsOf are the CommitLogs on which a group works in this region.
func (k *Keeper) logsOf(g *group.Definition) (on []*logs.Log) {
	for _, d := range k.Logs() {
		if serves(d, g) {
			on = append(on, d)
		}
	}
	return on
}

// consumes returns the settings of g's consumer on a log, or nil if it has none there.
func (k *Keeper) consumes(d *logs.Log, g *group.Definition) *group.Definition {
	if serves(d, g) {
		return g
	}
	return k.Dead.Made.Retries(&d.Config, g)
}

// activeLogs returns logsOf(g) and the dead-letter logs in which retries are waiting for g.
func (k *Keeper) activeLogs(g *group.Definition) []*logs.Log {
	on := k.logsOf(g)
	for _, d := range k.Logs() {
		if k.Dead.Made.Retries(&d.Config, g) == nil {
			continue
		}
		part := g.PartOf(d.ID, k.Config.Region)
		if k.Positions.Share(positions.Key{Group: g.Name, Part: part}, g.Start(part), d.ID.Origin).Left > 0 {
			on = append(on, d)
		}
	}
	return on
}

// NotePurge takes a control.LogDeleted record, so that purged messages do not count as expired.
// Deletions of single messages are in the log's deletion journal instead.
func (k *Keeper) NotePurge(r control.Record) {
	if strings.HasSuffix(r.Key, fmt.Sprintf("/before/%d", r.Offset+1)) {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.purged[r.Log] = max(k.purged[r.Log], r.Offset)
	}
}

func (k *Keeper) purgedThrough(log geo.CommitLog) geo.Offset {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.purged[log.Stream()]
}

// Streams are the logs of a group, by whether this region works on them; none where there is no such group.
func (k *Keeper) Streams(name string) (g *group.Definition, here, elsewhere []string) {
	g, err := k.named(name)
	if err != nil {
		return nil, nil, nil
	}
	self := k.Config.Region
	for _, d := range k.activeLogs(g) {
		part := g.PartOf(d.ID, self)
		turn := k.Positions.Share(positions.Key{Group: name, Part: part}, g.Start(part), d.ID.Origin).Turn
		if g.Scope == group.Everywhere || turn.Region == self {
			here = append(here, d.ID.Stream())
		} else {
			elsewhere = append(elsewhere, d.ID.Stream())
		}
	}
	return g, here, elsewhere
}

func (k *Keeper) named(name string) (*group.Definition, error) {
	known := k.Positions.Definition(name)
	if known == nil || known.Deleted {
		return nil, fmt.Errorf("%w: there is no group %s; see geomq group ls", admin.ErrNotFound, name)
	}
	return known, nil
}
