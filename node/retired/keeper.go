package retired

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/gossip"
	"geomq/geo/sleep"
	"geomq/mirror"
	"geomq/node/lead"
	"geomq/node/lifecycle"
	"geomq/node/logs"
)

const (
	// pause is how often retired logs are looked after, and idlePause how often it
	// is looked for some where there are none.
	pause     = time.Second
	idlePause = 10 * time.Second
	// startPatience is how long a node that has just started waits for the region's others, to ask
	// them for their configurations.
	startPatience = 15 * time.Second
)

// Deps are what a Keeper needs of its node.
type Deps struct {
	Rule
	Config  *configs.Config
	Started time.Time
	Broker  *broker.Broker
	Lead    lead.Lead
	Node    Node
	Log     *slog.Logger
	// Features are consulted by operations.
	Features *lifecycle.Registry
	// Shut are topics that are kept from producers until the streams that take them are fenced.
	Shut []geo.Topic

	// Members are the nodes of a region that are known, and Client asks one; Peer finds one of this
	// region by its name.
	Members func(geo.Region) []gossip.Node
	Client  func(gossip.Node) (*admin.Client, error)
	Peer    func(name string) (*admin.Client, error)
	// Record writes into the region's control log.
	Record func(control.Record) (written <-chan struct{})
	// Queues are all that a log ever had which the region writes or wrote.
	Queues func(context.Context, geo.LogName) ([]geo.CommitLog, error)
	// Copies describes what the region's brokers hold of a log.
	Copies func(broker.Held) []admin.Copy
	// Rest has the consumers of groups that take turns rest on a log: other regions go on with
	// their work.
	Rest func(context.Context, *logs.Log)
}

// Node is what a Keeper asks of its node about logs.
type Node interface {
	// Retired is the handle of a retired log, the same each time.
	Retired(geo.CommitLog) *logs.Log
	// Worked finds a log that the node works on, or nil.
	Worked(geo.CommitLog) *logs.Log
	// Written are the queues that the region's producers write to.
	Written(geo.LogName) []*logs.Log
	// Remove removes a stream with all that is kept beside it.
	Remove(context.Context, geo.CommitLog) error
	// DropView removes a log's merged view, which is made anew when the log is named again.
	DropView(context.Context, geo.LogName)
}

// Keeper looks after the retired logs of a node.
type Keeper struct {
	Deps

	// Of Run.
	rested map[geo.CommitLog]bool   // consumers do
	said   map[geo.CommitLog]string // what went wrong last
}

// New is the Keeper of a node whose broker runs.
func New(deps Deps) *Keeper {
	return &Keeper{Deps: deps, rested: map[geo.CommitLog]bool{}, said: map[geo.CommitLog]string{}}
}

// Run looks after retired logs until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	for ctx.Err() == nil {
		next := idlePause
		held, err := k.Broker.CommitLogs(ctx)
		if err != nil {
			next = pause
		}
		open := false
		for i := range held {
			if !k.Retired(held[i].ID) {
				continue
			}
			next = pause
			open = open || len(held[i].Topics) > 0
			log := k.Node.Retired(held[i].ID)
			k.rest(ctx, log)
			if err := k.keep(ctx, log, &held[i]); k.isNews(log.ID, err) && ctx.Err() == nil {
				log.Logger.Warn("could not look after a log that the configuration does not name, trying again", "error", err)
			}
		}
		if err == nil && !open {
			k.admit()
		}
		sleep.For(ctx, next)
	}
}

// isNews tells whether a problem is another one than before.
func (k *Keeper) isNews(id geo.CommitLog, err error) bool {
	text := ""
	if err != nil {
		text = err.Error()
	}
	before := k.said[id]
	k.said[id] = text
	return text != "" && text != before
}

// admit has the gate forget topics that no stream takes any more: they would keep
// producers from other logs whose topics overlap. A slave's gate is shut anyway.
func (k *Keeper) admit() {
	if len(k.Shut) > 0 && k.Broker.Admit(k.Shut) == nil {
		k.Shut = nil
	}
}

// rest has the log's consumers rest, once.
func (k *Keeper) rest(ctx context.Context, log *logs.Log) {
	if k.rested[log.ID] {
		return
	}
	if _, err := log.Lookup(ctx); err != nil {
		return
	}
	k.rested[log.ID] = true
	k.Rest(ctx, log)
}

// keep closes an own log to producers, and has a copy follow its origin.
func (k *Keeper) keep(ctx context.Context, log *logs.Log, held *broker.Held) error {
	switch {
	case log.ID.Origin == logs.ViewRegion:
		return nil
	case !log.IsOwn() || k.Lead.Elsewhere() != nil:
		if held.Leader != k.Config.Node {
			return nil
		}
		return k.prune(ctx, log)
	}
	// Whoever leads the log when it is named again knows that it was there, whatever becomes
	// of the stream: no offset is used again.
	if err := log.Folder.Notes.Promise(log.ID.Stream(), held.Extent.Last); err != nil || len(held.Topics) == 0 && held.Retired == "" {
		return err
	}
	if named, err := k.namedBeside(ctx, log.ID); err != nil || named {
		return err
	}
	stream, err := k.Broker.Lookup(ctx, log.ID)
	if err == nil {
		_, err = stream.Fence(ctx)
	}
	if err == nil { // an order's word counts for as long as the log is named
		err = stream.SetRetired(ctx, "")
	}
	if err == nil {
		log.Logger.Warn("closed a log to producers that the configuration does not name: it can be read", "entries", held.Extent.Entries)
	}
	return err
}

// namedBeside tells whether other nodes of the cluster have the log in their configurations:
// it is open then, and the mistake may be this node's. Who is away can open it again.
func (k *Keeper) namedBeside(ctx context.Context, id geo.CommitLog) (bool, error) {
	if k.Config.Broker.Brokers <= 1 {
		return false, nil
	}
	peers := k.Members(k.Region)
	if len(peers) < k.Config.Broker.Brokers && time.Since(k.Started) < startPatience {
		return false, errors.New("waiting for the region's other brokers, which may have it in their configurations")
	}
	return k.namedAt(ctx, peers, id)
}

// namedAt tells whether one of these nodes, but for this one, has the log in its configuration.
func (k *Keeper) namedAt(ctx context.Context, peers []gossip.Node, id geo.CommitLog) (bool, error) {
	for _, peer := range peers {
		if peer.Name == k.Config.Node {
			continue
		}
		client, err := k.Client(peer)
		if err != nil {
			return false, err
		}
		status, err := client.Status(ctx, admin.ScopeLocal)
		client.Close()
		if err != nil {
			return false, fmt.Errorf("ask node %s whether it has the log in its configuration: %w", peer.Name, err)
		}
		if slices.ContainsFunc(status.Logs, func(l admin.Log) bool { return l.Log == id.Log && l.Origin == id.Origin }) {
			return true, nil
		}
	}
	return false, nil
}

// prune removes from a retired copy what its origin has removed. While that is silent, or has
// no such log any more, the copy stays as it is.
func (k *Keeper) prune(ctx context.Context, log *logs.Log) error {
	if !slices.Contains(k.Config.Regions, log.ID.Origin) {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, logs.AskPatience)
	defer cancel()
	there, _, err := mirror.AskHolder(asking, log.Asker, log.ID.Origin, log.ID, k.Region)
	if err != nil || !there.Exists {
		return nil
	}
	held, err := log.Lookup(ctx)
	if err != nil {
		return err
	}
	own, err := held.Extent(ctx)
	if err != nil || !logs.OfOneLog(own.Epochs, there.Extent.Epochs) {
		return err
	}
	known, err := held.Store.Records.Deletions.Last(ctx, log.ID)
	if err != nil {
		return err
	}
	for after := known; after < there.Deletions; {
		some, err := log.DeletionsBehind(ctx, log.ID.Origin, after)
		if err != nil {
			return err
		}
		for _, deletion := range some {
			if err := held.Delete(ctx, deletion); err != nil {
				return err
			}
		}
		after = some[len(some)-1].Number
	}
	first := min(there.Extent.First, own.Last+1)
	if first > own.First {
		err = held.Trim(ctx, first)
	}
	if err == nil && (known < there.Deletions || own.Entries > 0 && first > own.Last) {
		k.DropView(ctx, log.ID)
	}
	return err
}

// DropView removes the merged view of a retired log from which entries were removed:
// nobody takes them out of the view.
func (k *Keeper) DropView(ctx context.Context, id geo.CommitLog) {
	if view := (geo.CommitLog{Log: id.Log, Queue: geo.SoleQueue, Origin: logs.ViewRegion}); k.Retired(view) && k.Retired(id) {
		k.Node.DropView(ctx, id.Log)
	}
}

// Show describes the retired logs among those that are held.
func (k *Keeper) Show(held []broker.Held) (shown []admin.Log) {
	for i := range held {
		h := &held[i]
		if !k.Retired(h.ID) {
			continue
		}
		role := admin.RoleReplica
		if h.ID.Origin == k.Region {
			role = admin.RoleOrigin
		}
		extent := h.Extent
		shown = append(shown, admin.Log{
			Log: h.ID.Log, Queue: h.ID.Queue.Label(), Origin: h.ID.Origin, Region: k.Region, Role: role, Stream: h.ID.Stream(),
			First: extent.First, Last: extent.Last, Entries: extent.Entries, Bytes: extent.Bytes, LastTime: extent.LastTime,
			Epoch: extent.Epochs.Latest().Number, Epochs: extent.Epochs, Replicas: len(h.Copies), Copies: k.Copies(*h),
			State: admin.LogRetired, Problem: k.why(h.ID),
		})
	}
	return shown
}
