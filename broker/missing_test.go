package broker

import (
	"fmt"
	"testing"

	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/entry"
)

// without returns entries except those at the given offsets.
func without(entries []entry.Entry, offsets ...geo.Offset) []entry.Entry {
	var left []entry.Entry
	gone := map[geo.Offset]bool{}
	for _, o := range offsets {
		gone[o] = true
	}
	for _, e := range entries {
		if !gone[e.Offset] {
			left = append(left, e)
		}
	}
	return left
}

// The cases are the middle, the front, the end, a whole range, a repeated deletion, nonexistent offsets and a restart.
func TestDeletedEntriesStayDeleted(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "us-east")
	b := openBroker(t, cfg)
	l := openOrigin(t, b)
	produce(t, l, unkeyed(1, 100))
	all := readTo(t, l, 1, 100)
	gone := []geo.Offset{1, 2, 40, 41, 42, 60, 98, 99, 100}
	for range 2 {
		if err := l.DeleteEntries(deadline(t), append(gone, 101, 500)); err != nil {
			t.Fatal(err)
		}
	}
	check := func() {
		t.Helper()
		sameExtent(t, l, 3, 100, 91)
		sameEntries(t, readTo(t, l, 1, 97), without(all, gone...))
		for _, c := range []struct {
			in   geo.Range
			want string
		}{
			{geo.Range{First: 1, Last: 1 << 40}, "[40…42 60 98…100]"}, {geo.Range{First: 41, Last: 60}, "[41…42 60]"},
			{geo.Range{First: 43, Last: 59}, "[]"}, {geo.Range{First: 99, Last: 99}, "[99]"}, {geo.Range{First: 9, Last: 5}, "[]"},
		} {
			listed, err := l.Missing(deadline(t), c.in)
			if err != nil || fmt.Sprint(listed) != c.want {
				t.Errorf("Missing(%v) = %v, %v, want %s", c.in, listed, err, c.want)
			}
		}
	}
	check()
	b.Close()
	b = openBroker(t, cfg)
	l = openOrigin(t, b)
	check()
	produce(t, l, unkeyed(101, 101))
	sameExtent(t, l, 3, 101, 92)
	if err := l.DeleteEntries(deadline(t), offsets(3, 101)); err != nil {
		t.Fatal(err)
	}
	sameExtent(t, l, 102, 101, 0)
	if missing, err := l.Missing(deadline(t), geo.Range{First: 1, Last: 200}); err != nil || len(missing) > 0 {
		t.Fatalf("got %v, %v", missing, err)
	}
}

func offsets(first, last geo.Offset) (all []geo.Offset) {
	for o := first; o <= last; o++ {
		all = append(all, o)
	}
	return all
}

// The hole is as large as the safety margin at a high message rate.
func TestMissingListsLargeHole(t *testing.T) {
	t.Parallel()
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	appendAll(t, l, logstore.AppenderConfig{}, makeEntries(1, 10))
	skip(t, l, 10, 300_010)
	appendAll(t, l, logstore.AppenderConfig{Last: 300_010}, makeEntries(300_011, 300_020))
	missing, err := l.Missing(deadline(t), geo.Range{First: 5, Last: 1 << 50})
	if err != nil || fmt.Sprint(missing) != "[11…300010]" {
		t.Fatalf("got %v, %v", missing, err)
	}
}
