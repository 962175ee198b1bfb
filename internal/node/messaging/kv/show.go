package kv

import (
	"context"
	"fmt"
	"strings"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// Show returns the status of the buckets in this region.
func (mgr *Manager) Show(ctx context.Context) (all []api.Bucket) {
	for _, d := range mgr.All() {
		if !d.Deleted {
			all = append(all, api.Bucket{Name: d.Bucket, Home: d.Home, History: d.History, Log: d.Log().Stream(), Copies: []api.BucketCopy{mgr.copy(ctx, d)}})
		}
	}
	return all
}

func (mgr *Manager) copy(ctx context.Context, d Definition) api.BucketCopy {
	c := api.BucketCopy{Region: mgr.Config.Region, State: api.BucketWaiting, Problem: mgr.problem(d.Bucket)}
	state, err := mgr.Broker.Buckets().State(ctx, d.Bucket)
	if err != nil || state.Log != d.Log().Stream() || !state.Whole {
		return c
	}
	c.State = api.BucketOpen
	c.Revision = state.Revision
	c.Revisions = state.Revisions
	c.Bytes = state.Bytes
	log := mgr.Workers.Find(d.Log())
	ownLog := d.Home == mgr.Config.Region && log != nil
	switch {
	case mgr.lost(d.Home):
		c.State = api.BucketReadOnly
	case ownLog && mgr.drained(): // in a cluster, only the leader knows that the log is fenced
		c.State = api.BucketReadOnly
	case ownLog && (!log.Opened() || log.State().Fenced != ""): // the log rejects puts
		c.State = api.BucketReadOnly
	}
	if log != nil {
		if next, isMoving := strings.CutPrefix(log.State().Fenced, moving); isMoving {
			c.Problem = fmt.Sprintf("puts are refused until its move to %s is finished. If the move was interrupted, repeat it (geomq bucket move %s --home %s), or cancel it (geomq bucket move %s --home %s)", next, d.Bucket, next, d.Bucket, d.Home)
		}
	}
	return c
}

func (mgr *Manager) problem(b geo.Bucket) string {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	return mgr.problems[b]
}
