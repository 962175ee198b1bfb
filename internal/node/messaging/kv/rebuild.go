package kv

import (
	"context"
	"errors"
	"fmt"

	"geomq/broker"
	"geomq/broker/access/tenants"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service/logs"
)

// errStale is a bucket's problem while its stream waits to be rebuilt.
var errStale = errors.New("its log was truncated, repaired or restored, so reads may return values that the home does not have; it is rebuilt as soon as the log has caught up")

// checked is how far a bucket's stream is known to hold no truncated revision, under one epoch of its log.
type checked struct {
	epoch   uint64
	through geo.Offset
}

// dropStale removes a bucket's stream if it no longer matches the log that it mirrors, so that keep rebuilds it.
// A mirror only appends: it notices neither that its source was truncated nor that it was replaced.
func (mgr *Manager) dropStale(ctx context.Context, d Definition, log *logs.Log, state tenants.BucketState) error {
	held, err := log.Lookup(ctx)
	if errors.Is(err, broker.ErrNoLog) { // a repair has removed it
		return errors.Join(errStale, err)
	}
	if err != nil {
		return err
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return err
	}
	now := checked{epoch: extent.Epochs.Latest().Number, through: geo.Offset(state.Revision)}
	unchecked := geo.Range{First: 1, Last: now.through}
	if before := mgr.checked[d.Bucket]; before.epoch == now.epoch {
		unchecked.First = before.through + 1
	}
	stale, err := mgr.Broker.Buckets().Stale(ctx, d.Log(), extent.Epochs.Skipped().Intersect(unchecked))
	if err != nil {
		return err
	}
	if !stale {
		mgr.checked[d.Bucket] = now
		return nil
	}
	// A bucket that is rebuilt from an incomplete log lacks keys. Old values are better, so keep them until an origin
	// is open or a replica has caught up.
	if log.IsOrigin() && !log.Opened() {
		return errStale
	}
	if !log.IsOrigin() && !caughtUp(log, extent) {
		return errStale
	}
	if err := mgr.Broker.Buckets().Close(ctx, d.Bucket); err != nil {
		return err
	}
	mgr.Log.Warn("rebuilding a bucket, because its log was truncated, repaired or restored", "bucket", d.Bucket)
	mgr.Events.Record(control.Record{
		Kind: control.LogRepaired, Key: log.Key(control.LogRepaired) + "/bucket", Log: log.ID.Stream(),
		Text: fmt.Sprintf("bucket %s is being rebuilt in %s, because its log was truncated, repaired or restored", d.Bucket, mgr.Config.Region),
	})
	return nil
}

// build creates a bucket's mirror unless it exists, and waits briefly until it has caught up.
func (mgr *Manager) build(ctx context.Context, d Definition) error {
	ctx, cancel := context.WithTimeout(ctx, buildTimeout)
	defer cancel()
	err := mgr.Broker.Buckets().Open(ctx, d.Log())
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.New("it cannot be watched or listed until it has caught up with its log")
	}
	return err
}

// rebuildIfDamaged replaces a bucket's mirror if this node's copy differs from the log, or was not synced when the node crashed.
func (mgr *Manager) rebuildIfDamaged(ctx context.Context, d Definition) error {
	buckets := mgr.Broker.Buckets()
	if damage := buckets.Damage(d.Bucket); damage != nil {
		rebuilt, err := buckets.Rebuild(ctx, d.Bucket)
		if rebuilt {
			text := fmt.Sprintf("bucket %s is being rebuilt in %s, because its copy on %s %v", d.Bucket, mgr.Config.Region, mgr.Config.Node, damage)
			mgr.Log.Warn(text)
			mgr.Events.Record(control.Record{Kind: control.LogRepaired, Key: string(control.LogRepaired) + "/" + mgr.Config.Node + "/" + d.Bucket.Stream(), Log: d.Log().Stream(), Text: text})
		}
		return err
	}
	if mgr.survived[d.Bucket] || mgr.DataDir.Marker.Previous().Clean {
		return nil
	}
	state, err := buckets.State(ctx, d.Bucket)
	if err == nil && state.Log != "" && !state.Synced && state.Created.Before(mgr.Started) {
		mgr.Log.Info("rebuilding a bucket from its log after an unclean shutdown", "bucket", d.Bucket)
		_, err = buckets.Rebuild(ctx, d.Bucket)
	}
	mgr.survived[d.Bucket] = err == nil
	return err
}
