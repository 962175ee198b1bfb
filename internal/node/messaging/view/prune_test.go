package view

import (
	"context"
	"slices"
	"testing"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit/must"
	"geomq/mirror"
)

// deleting is a Holder whose logs have one deletion each.
type deleting struct {
	memories
	offsets map[geo.CommitLog][]geo.Offset
}

type deletedLog struct {
	*memory
	offsets []geo.Offset
}

func (d deleting) Held(_ context.Context, log geo.CommitLog) (mirror.HeldLog, error) {
	return deletedLog{d.memories[log], d.offsets[log]}, nil
}

func (l deletedLog) Deletions(_ context.Context, after uint64) ([]geo.Deletion, error) {
	if after > 0 {
		return nil, nil
	}
	return []geo.Deletion{{Number: 1, Offsets: l.offsets}}, nil
}

// A recovery has moved the merge position back to us-east's first entry. The later entries have survived, and are deleted.
// Another deleted entry is still in flight.
func TestDeletedEntriesBeyondTheMergePositionArePruned(t *testing.T) {
	logs := memories{east: newMemory(), west: newMemory(), all: newMemory()}
	merge := func(source geo.CommitLog, v Vector) {
		view := logs[all]
		view.add(entry.Entry{Offset: geo.Offset(len(view.entries) + 1), Header: put(nil, v.Text(source), nil)})
	}
	merge(east, Vector{east: {Offset: 2}})
	merge(east, Vector{east: {Offset: 3}})
	merge(west, Vector{east: {Offset: 3}, west: {Offset: 1}})
	merge(east, Vector{east: {Offset: 1}})

	var removed []geo.Offset
	b := logs.builder("", nil)
	b.Holder = deleting{logs, map[geo.CommitLog][]geo.Offset{east: {3, 4}, west: {1}}}
	b.Missing = func(context.Context, geo.Range) (geo.Ranges, error) { return nil, nil }
	b.SetPosition = func(context.Context, string) error { return nil }
	b.Remove = func(_ context.Context, _ geo.Offset, offsets []geo.Offset) error {
		removed = offsets
		return nil
	}
	p := &pruner{Builder: b}
	must.NoError(t, p.runOnce(t.Context()))
	if want := []geo.Offset{2, 3}; !slices.Equal(removed, want) {
		t.Fatalf("removed %v, want %v", removed, want)
	}

	merge(east, Vector{east: {Offset: 4}})
	must.NoError(t, p.runOnce(t.Context()))
	if !slices.Contains(removed, 5) {
		t.Fatalf("removed %v, but not the entry that was in flight", removed)
	}
}
