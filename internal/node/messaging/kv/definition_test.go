package kv

import (
	"testing"

	"geomq/geo"
)

// Covers each previous log, and one that lost against a concurrent move.
func TestCutoffOffsetsOfPreviousLogs(t *testing.T) {
	first := Definition{Bucket: "conf", Number: 1, Home: "us-east", History: 1}
	second := first.movedTo("eu-west", 100)
	concurrent := first.movedTo("ap-south", 90)
	third := second.movedTo("us-east", 250)
	for log, want := range map[geo.CommitLog]geo.Offset{first.Log(): 100, second.Log(): 250, concurrent.Log(): 100} {
		if got := third.through(log); got != want {
			t.Errorf("through(%s) = %d, want %d", log, got, want)
		}
	}
	if third.minOffset() != 250 || first.minOffset() != 0 {
		t.Errorf("minimum offsets: third log %d, first log %d", third.minOffset(), first.minOffset())
	}
	if !second.replaces(concurrent) || concurrent.replaces(second) || second.replaces(second) || !third.replaces(second) {
		t.Error("definitions are not totally ordered")
	}
	for range 2 * maxFormer {
		third = third.movedTo("eu-west", 300)
	}
	if len(third.Former) != maxFormer {
		t.Errorf("a definition names %d former logs", len(third.Former))
	}
}

// A region creates a bucket's next log before it records the move. Its other brokers must not remove that log as
// outdated.
func TestLogOfUnrecordedMoveIsKept(t *testing.T) {
	first := Definition{Bucket: "conf", Number: 1, Home: "us-east", History: 1}
	second, concurrent := first.movedTo("eu-west", 100), first.movedTo("ap-south", 90)
	other := Definition{Bucket: "users", Number: 1, Home: "us-east"}
	deleted := second
	deleted.Number, deleted.Deleted = 3, true
	for _, c := range []struct {
		d    Definition
		log  geo.CommitLog
		gone bool
	}{
		{first, first.Log(), false},
		{first, second.Log(), false},
		{second, first.Log(), true},
		{second, concurrent.Log(), true},
		{concurrent, second.Log(), false}, // it wins as soon as it is recorded
		{second, other.Log(), false},
		{deleted, second.Log(), true},
		{deleted, deleted.Log(), true},
		{deleted, first.movedTo("eu-west", 1).movedTo("us-east", 1).movedTo("eu-west", 1).Log(), false},
	} {
		if c.d.outlives(c.log) != c.gone {
			t.Errorf("with %s in %s, deleted: %t, %s is removed: %t", c.d.Log(), c.d.Home, c.d.Deleted, c.log, !c.gone)
		}
	}
}
