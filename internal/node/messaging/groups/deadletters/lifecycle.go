package deadletters

import (
	"context"
	"fmt"
	"slices"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// Name implements lifecycle.Feature.
func (st *Store) Name() string { return "dead-letters" }

// HandOver implements lifecycle.Feature. Dead letters are replicated like any log.
func (st *Store) HandOver(context.Context) error { return nil }

// Recovery implements lifecycle.Feature. Dead letters are always read from their log.
func (st *Store) Recovery(*logs.Log) string { return "" }

// Assess implements lifecycle.Feature.
func (st *Store) Assess(ctx context.Context, op lifecycle.Operation) (all []lifecycle.Consequence, err error) {
	if name := op.Log.DeadLetterLog(); slices.Contains(op.Stored, name) {
		return append(all, lifecycle.Noticef("%s stays; to delete it: geomq log remove %[1]s --region %s", name, op.Region)), nil
	}
	if !op.Abandons() && op.Kind != lifecycle.LogRetire && op.Kind != lifecycle.RegionDrain {
		return nil, nil
	}
	for _, log := range st.Workers.Logs() {
		if !IsLog(&log.Config) {
			continue
		}
		coversSource := log.ID.Origin == op.Region && log.ID.Log == op.Log.DeadLetterLog()
		if !op.Covers(log.ID) && !coversSource {
			continue
		}
		count, err := countLetters(ctx, log)
		switch {
		case err != nil:
			return all, fmt.Errorf("read %s: %w", log.ID, err)
		case count == 0:
		case op.Abandons():
			all = append(all, lifecycle.Consequence{
				Severity: lifecycle.Loss,
				Text:     fmt.Sprintf("%s of %s can no longer be listed or republished", geo.Entries(count), log.ID),
				Remedy:   fmt.Sprintf("while %s is up: geomq group dead-letters retry GROUP, or republish", op.Region),
			})
		default:
			all = append(all, lifecycle.Noticef("%s of %s cannot be republished while %s refuses producers", geo.Entries(count), log.ID, op.Region))
		}
	}
	for _, dead := range slices.Concat(st.Logs.All(), op.Remote) {
		for _, log := range op.Remote {
			if IsLog(&dead) && (dead.Name == log.Name || dead.Name == log.Name.DeadLetterLog()) {
				return all, lifecycle.NoReplica(log)
			}
		}
	}
	return all, nil
}

// countLetters leaves out retries, which are part of their group's backlog.
func countLetters(ctx context.Context, log *logs.Log) (count uint64, err error) {
	held, extent, err := lifecycle.Lookup(ctx, log)
	if err != nil || extent.Entries == 0 {
		return 0, err
	}
	for e, err := range logs.Entries(ctx, held.Checked(), extent.Range()) {
		if err != nil {
			return 0, err
		}
		if len(entry.Value(e.Header, headerGroup)) > 0 {
			count++
		}
	}
	return count, nil
}
