package logadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/broker/cluster"
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	// checkInterval applies while there are retired logs, and idleInterval otherwise.
	checkInterval = time.Second
	idleInterval  = 10 * time.Second
	// startTimeout is how long a starting node waits for the region's other nodes, to query their configurations.
	startTimeout = 15 * time.Second
)

// RetiredDeps are the dependencies of a RetiredLogs.
type RetiredDeps struct {
	*service.Shared
	RetirementRule
	Node RetiredNode
	// Blocked lists topics that are blocked until their streams are fenced.
	Blocked []geo.Topic

	Workers   Workers
	Service   *Service
	Placement Placement
}

// Placement describes the brokers' copies of a log.
type Placement interface {
	Describe(cluster.Held) []api.Copy
}

// RetiredNode provides the log operations that a RetiredLogs needs.
type RetiredNode interface {
	// Retired returns the handle of a retired log, which is the same on every call.
	Retired(geo.CommitLog) *logs.Log
	// StartReplica starts the worker of a log without an origin, unless it is running. StopReplica stops it.
	StartReplica(geo.CommitLog)
	StopReplica(geo.CommitLog)
	// PauseGroups pauses the groups with scope once on a log, so that other regions take over.
	PauseGroups(context.Context, *logs.Log)
	// Remove deletes a stream and its associated records.
	Remove(context.Context, geo.CommitLog) error
	// DropView deletes a log's merged view, which is rebuilt if the log is configured again.
	DropView(context.Context, geo.LogName)
}

// RetiredLogs maintains the retired logs of a node.
type RetiredLogs struct {
	RetiredDeps

	wake sys.Signal

	// Owned by Run.
	paused map[geo.CommitLog]bool // its consumers are paused
	purged map[geo.CommitLog]*purgedCopy
}

// NewRetiredLogs returns a RetiredLogs. The broker must be running.
func NewRetiredLogs(deps RetiredDeps) *RetiredLogs {
	return &RetiredLogs{RetiredDeps: deps, wake: sys.NewSignal(), paused: map[geo.CommitLog]bool{}, purged: map[geo.CommitLog]*purgedCopy{}}
}

// Run maintains retired logs until ctx is cancelled.
func (r *RetiredLogs) Run(ctx context.Context) {
	for ctx.Err() == nil {
		next := idleInterval
		held, err := r.Broker.CommitLogs(ctx)
		if err != nil {
			next = checkInterval
		} else {
			r.syncFormerOrigins(held)
		}
		open := false
		failed := err
		for i := range held {
			if !r.Retired(held[i].ID) {
				delete(r.paused, held[i].ID)
				delete(r.purged, held[i].ID)
				continue
			}
			next = checkInterval
			log := r.Node.Retired(held[i].ID)
			inUse, err := r.pauseOnce(ctx, log)
			if len(held[i].Topics) > 0 && !inUse {
				open = true
			}
			err = errors.Join(err, r.reconcile(ctx, log, &held[i]), r.applyPurges(ctx, log, &held[i]))
			if err != nil {
				failed = fmt.Errorf("%s: %w", log.ID, err)
			}
		}
		sys.Task{Name: "maintain the logs that are no longer configured"}.Report(ctx, failed)
		if err == nil && !open {
			r.admit()
		}
		select {
		case <-time.After(next):
		case <-r.wake:
		case <-ctx.Done():
		}
	}
}

// Wake makes Run look for retired logs at once, after the configuration has changed.
func (r *RetiredLogs) Wake() { r.wake.Notify() }

// admit unblocks the topics once their streams are closed or belong to the cluster's other brokers. Those of a closed stream
// would block other logs with overlapping topics. A slave blocks producers anyway.
func (r *RetiredLogs) admit() {
	configured := r.Settings.Current().TopicsExcept("") // a reload has added these again, and their logs admit them
	r.Blocked = slices.DeleteFunc(r.Blocked, func(topic geo.Topic) bool { return slices.Contains(configured, topic) })
	if len(r.Blocked) > 0 && r.Broker.Gate().Admit(r.Blocked) == nil {
		r.Blocked = nil
	}
}

// pauseOnce pauses the log's consumers once, unless another broker of the cluster still uses the log.
func (r *RetiredLogs) pauseOnce(ctx context.Context, log *logs.Log) (inUse bool, err error) {
	if r.paused[log.ID] {
		return false, nil
	}
	if inUse, err = r.configuredOnPeers(ctx, log.ID); err != nil || inUse {
		return inUse, err
	}
	if _, err := log.Lookup(ctx); err != nil {
		return false, nil // the next pass retries
	}
	r.paused[log.ID] = true
	r.Node.PauseGroups(ctx, log)
	return false, nil
}

// reconcile closes an own log to producers, and applies the origin's deletions to a replica.
func (r *RetiredLogs) reconcile(ctx context.Context, log *logs.Log, held *cluster.Held) error {
	switch {
	case log.ID.Origin == logs.ViewRegion:
		return nil
	case !log.IsOwn() || r.Role.CheckLeader() != nil:
		if held.Leader != r.Config.Node {
			return nil
		}
		return r.prune(ctx, log)
	}
	// The checkpoint prevents offset reuse if the log is configured again, even if its stream is lost.
	if err := log.DataDir.Checkpoints.RaiseCeiling(log.ID.Stream(), held.Extent.Last); err != nil {
		return err
	}
	if len(held.Topics) == 0 && held.Retired == "" {
		return nil // already closed
	}
	if named, err := r.configuredOnPeers(ctx, log.ID); err != nil || named {
		return err
	}
	stream, err := r.Broker.Lookup(ctx, log.ID)
	if err == nil {
		_, err = stream.Fence(ctx)
	}
	if err == nil { // an operator's retirement applies only while the log is configured
		err = stream.SetRetired(ctx, "")
	}
	if err == nil {
		log.Logger.Warn("closed an unconfigured log to producers: it remains readable", "entries", held.Extent.Entries)
	}
	return err
}

// applyPurges applies the pending purges to a retired log, if this node leads its stream.
func (r *RetiredLogs) applyPurges(ctx context.Context, log *logs.Log, held *cluster.Held) error {
	if log.ID.Origin == logs.ViewRegion || held.Leader != r.Config.Node {
		return nil
	}
	if r.purged[log.ID] == nil {
		r.purged[log.ID] = newPurgedCopy(r.Service, log)
	}
	_, err := r.purged[log.ID].apply(ctx)
	return err
}

// configuredOnPeers reports whether another node of the cluster has the log configured. It then stays open, because
// this node's configuration may be the wrong one. An unreachable node can reopen it later.
func (r *RetiredLogs) configuredOnPeers(ctx context.Context, id geo.CommitLog) (bool, error) {
	if r.Config.Broker.Brokers <= 1 {
		return false, nil
	}
	peers := r.Peers.Of(r.Region)
	if len(peers) < r.Config.Broker.Brokers && time.Since(r.Started) < startTimeout {
		return false, errors.New("waiting for the region's other brokers, which may have it in their configurations")
	}
	return r.namedAt(ctx, peers, id)
}

// namedAt reports whether any of these nodes, except this one, has the log configured. A view counts with any part of its log.
func (r *RetiredLogs) namedAt(ctx context.Context, peers []gossip.Node, id geo.CommitLog) (bool, error) {
	matches := func(l api.Log) bool {
		return l.Log == id.Log && (l.Origin == id.Origin || id.Origin == logs.ViewRegion)
	}
	for _, peer := range peers {
		if peer.Name == r.Config.Node {
			continue
		}
		client, err := r.Peers.Client(peer)
		if err != nil {
			return false, err
		}
		status, err := client.Status(ctx, api.ScopeLocal)
		client.Close()
		if err != nil {
			return false, fmt.Errorf("ask node %s whether it has the log in its configuration: %w", peer.Name, err)
		}
		if slices.ContainsFunc(status.Logs, matches) {
			return true, nil
		}
	}
	return false, nil
}

// prune applies the origin's deletions to a retired replica. It does nothing if the origin is unreachable or no longer
// has the log.
func (r *RetiredLogs) prune(ctx context.Context, log *logs.Log) error {
	if !slices.Contains(r.Settings.Current().Regions, log.ID.Origin) {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, logs.SlowQueryTimeout)
	defer cancel()
	there, _, err := mirror.QueryHolder(asking, log.Querier, log.ID.Origin, log.ID, r.Region)
	if err != nil || !there.Exists {
		return nil
	}
	held, err := log.Lookup(ctx)
	if err != nil {
		return err
	}
	own, err := held.Extent(ctx)
	if err != nil || !there.Extent.Epochs.Extends(own.Epochs) {
		return err
	}
	known, err := held.Store.Records.Deletions.Last(ctx, log.ID)
	if err != nil {
		return err
	}
	err = errors.Join(log.FetchDeletions(ctx, held, there), held.TrimToOrigin(ctx, there.Extent))
	emptied := own.Entries > 0 && there.Extent.First > own.Last
	if err == nil && (known < there.Deletions || emptied) {
		r.DropView(ctx, log.ID)
	}
	return err
}

// DropView deletes the merged view of a retired log that has lost entries, because the view is no longer maintained. If
// another broker of the cluster has the log configured, that broker maintains the view.
func (r *RetiredLogs) DropView(ctx context.Context, id geo.CommitLog) {
	view := geo.CommitLog{Log: id.Log, Queue: geo.SoleQueue, Origin: logs.ViewRegion}
	if !r.Retired(view) || !r.Retired(id) {
		return
	}
	asking, cancel := context.WithTimeout(ctx, 2*startTimeout)
	defer cancel()
	var inUse bool
	var err error
	sys.Poll(asking, checkInterval, func() bool {
		inUse, err = r.configuredOnPeers(asking, view)
		return err == nil
	})
	switch {
	case err != nil:
		r.Log.Warn("keeping the merged view of a retired log, which may contain deleted entries", "log", view.Stream(), "error", err)
	case !inUse:
		r.Node.DropView(ctx, id.Log)
	}
}

// Show returns the status of the retired logs in held.
func (r *RetiredLogs) Show(held []cluster.Held) (shown []api.Log) {
	for i := range held {
		h := &held[i]
		if !r.Retired(h.ID) {
			continue
		}
		role := api.RoleReplica
		if h.ID.Origin == r.Region {
			role = api.RoleOrigin
		}
		extent := h.Extent
		shown = append(shown, api.Log{
			Log: h.ID.Log, Queue: h.ID.Queue.Label(), Origin: h.ID.Origin, Region: r.Region, Role: role, Stream: h.ID.Stream(),
			First: extent.First, Last: extent.Last, Entries: extent.Entries, Bytes: extent.Bytes, LastTime: extent.LastTime,
			Epoch: extent.Epochs.Latest().Number, Epochs: extent.Epochs, Replicas: len(h.Copies), Copies: r.Placement.Describe(*h),
			State: api.LogRetired, Problem: r.why(h.ID),
		})
	}
	return shown
}
