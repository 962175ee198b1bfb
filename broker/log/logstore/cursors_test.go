package logstore

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"geomq/broker/server/jsapi"
	"geomq/broker/store/engine"
	"geomq/internal/testkit/must"
)

func TestCursorsAreTheLastCompleteSnapshotAndItsBatches(t *testing.T) {
	snapshot, first, second := split([]byte("snapshot"), true, 10, 4), split([]byte("first"), false, 12, 4), split([]byte("2nd"), false, 14, 4)
	successor := split([]byte("successor"), true, 100, 4)
	for name, c := range map[string]struct {
		pieces [][]byte
		want   string
	}{
		"in order":            {slices.Concat(snapshot, first, second), "[snapshot first 2nd]"},
		"repeated batch":      {slices.Concat(snapshot, first, first, second), "[snapshot first 2nd]"},
		"repeated pieces":     {slices.Concat(snapshot[:1], snapshot, first[:1], first, second), "[snapshot first 2nd]"},
		"missing batch":       {slices.Concat(snapshot, second), "[snapshot]"},
		"incomplete batch":    {slices.Concat(snapshot, first[:1]), "[snapshot]"},
		"incomplete snapshot": {slices.Concat(snapshot, first, successor[:2]), "[snapshot first]"},
		"late predecessor":    {slices.Concat(snapshot, first, successor, second), "[successor]"},
	} {
		if got := fmt.Sprintf("%s", assemble(c.pieces)); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestSnapshotReplacesEarlierCursors(t *testing.T) {
	t.Parallel()
	s := startWithReplica(t)
	ctx := t.Context()
	c := s.Cursors(testLog)
	c.maxPiece = 8
	must.Get(c.Load(ctx))(t)
	for _, step := range []struct {
		data       string
		isSnapshot bool
		want       string
		pieces     int
	}{
		{"one", true, "[one]", 1},
		{"a large batch", false, "[one a large batch]", 3},
		{"a large snapshot", true, "[a large snapshot]", 5},
		{"two", true, "[two]", 1},
		{"", false, "[two ]", 2},
	} {
		must.NoError(t, c.Write(ctx, []byte(step.data), step.isSnapshot))
		got := fmt.Sprintf("%s", must.Get(s.Cursors(testLog).Load(ctx))(t))
		stored := must.Get(s.read(ctx, engine.Query{Part: testLog, Cursors: true}))(t).Cursors
		if got != step.want || len(stored) != step.pieces {
			t.Errorf("after %q: got %s in %d pieces, want %s in %d", step.data, got, len(stored), step.want, step.pieces)
		}
	}
}

func TestCursorsOfARemovedLogCannotReachItsSuccessor(t *testing.T) {
	t.Parallel()
	s := startWithReplica(t)
	ctx := t.Context()
	definition := must.Get(s.Info(ctx, testLog))(t).Config
	old := s.Cursors(testLog)
	must.Get(old.Load(ctx))(t)
	must.NoError(t, old.Write(ctx, []byte("old"), true))
	must.NoError(t, errors.Join(s.Remove(ctx, testLog), s.Create(ctx, testLog, definition)))
	if err := old.Write(ctx, []byte("late"), true); !errors.Is(err, jsapi.ErrFenced) {
		t.Errorf("a late write: %v", err)
	}
	if batches := must.Get(s.Cursors(testLog).Load(ctx))(t); len(batches) > 0 {
		t.Errorf("the new log has the cursors %q", batches)
	}
}
