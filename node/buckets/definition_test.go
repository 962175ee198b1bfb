package buckets

import (
	"testing"

	"geomq/geo"
)

// Covers each previous log, and one that lost against a concurrent move.
func TestWhatABucketHasOfItsFormerLogs(t *testing.T) {
	first := Definition{Bucket: "conf", Number: 1, Home: "us-east", History: 1}
	second := first.at("eu-west", 100)
	rival := first.at("ap-south", 90)
	third := second.at("us-east", 250)
	for log, want := range map[geo.CommitLog]geo.Offset{first.Log(): 100, second.Log(): 250, rival.Log(): 100} {
		if got := third.through(log); got != want {
			t.Errorf("through(%s) = %d, want %d", log, got, want)
		}
	}
	if third.begins() != 250 || first.begins() != 0 {
		t.Errorf("minimum offsets: third log %d, first log %d", third.begins(), first.begins())
	}
	if !second.replaces(rival) || rival.replaces(second) || second.replaces(second) || !third.replaces(second) {
		t.Error("definitions are not totally ordered")
	}
	for range 2 * mostFormer {
		third = third.at("eu-west", 300)
	}
	if len(third.Former) != mostFormer {
		t.Errorf("a definition names %d former logs", len(third.Former))
	}
}

// A region creates a bucket's next log before it records the move. Its other brokers must not remove that log as
// outdated.
func TestALogInTheMakingIsKept(t *testing.T) {
	first := Definition{Bucket: "conf", Number: 1, Home: "us-east", History: 1}
	second, rival := first.at("eu-west", 100), first.at("ap-south", 90)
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
		{second, rival.Log(), true},
		{rival, second.Log(), false}, // it wins as soon as it is recorded
		{second, other.Log(), false},
		{deleted, second.Log(), true},
		{deleted, deleted.Log(), true},
		{deleted, first.at("eu-west", 1).at("us-east", 1).at("eu-west", 1).Log(), false},
	} {
		if c.d.outlives(c.log) != c.gone {
			t.Errorf("with %s in %s, deleted: %t, %s is removed: %t", c.d.Log(), c.d.Home, c.d.Deleted, c.log, !c.gone)
		}
	}
}
