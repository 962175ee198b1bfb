package kv

import (
	"context"
	"encoding/json"
	"fmt"

	"geomq/geo/control"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

var _ lifecycle.Definer = (*Manager)(nil)

// Name implements lifecycle.Feature.
func (mgr *Manager) Name() string { return "buckets" }

// RecordKind implements lifecycle.Definer.
func (mgr *Manager) RecordKind() control.Kind { return control.BucketDefined }

// Supersedes implements lifecycle.Definer.
func (mgr *Manager) Supersedes(a, b control.Record) bool {
	var next, last Definition
	return json.Unmarshal([]byte(a.Payload), &next) == nil && json.Unmarshal([]byte(b.Payload), &last) == nil && next.replaces(last)
}

// HandOver implements lifecycle.Feature. Only an operator changes a bucket's home.
func (mgr *Manager) HandOver(context.Context) error { return nil }

// Recovery implements lifecycle.Feature; see dropStale.
func (mgr *Manager) Recovery(log *logs.Log) string {
	bucket, _, is := log.ID.Log.Bucket()
	if !is {
		return ""
	}
	return fmt.Sprintf("bucket %s serves its old values until the log has caught up, and is then rebuilt", bucket)
}

// Assess implements lifecycle.Feature.
func (mgr *Manager) Assess(_ context.Context, op lifecycle.Operation) (all []lifecycle.Consequence, err error) {
	for _, d := range mgr.All() {
		if d.Deleted || !op.Covers(d.Log()) {
			continue
		}
		c := lifecycle.Consequence{Remedy: fmt.Sprintf("move it first: geomq bucket move %s --home REGION", d.Bucket)}
		switch op.Kind {
		case lifecycle.RegionRemove:
			c.Severity, c.Text = lifecycle.Loss, fmt.Sprintf("bucket %s loses its home and becomes read-only", d.Bucket)
		case lifecycle.RegionDrain, lifecycle.RegionRebuild:
			c.Text = fmt.Sprintf("bucket %s is read-only until %s is back", d.Bucket, d.Home)
		case lifecycle.LinkPause:
			c = lifecycle.Noticef("reads of bucket %s in %s return old values", d.Bucket, mgr.Config.Region)
		default:
			continue
		}
		all = append(all, c)
	}
	return all, nil
}
