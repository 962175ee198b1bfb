package gossip

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"geomq/geo"
)

var noAddr netip.AddrPort

func incarnationOf(name, boot string, started int64) Node {
	return Node{Region: geo.Region(name), Name: name, Boot: boot, Started: time.Unix(started, 0).UTC()}
}

func TestViewShowsOneIncarnationPerNode(t *testing.T) {
	self := incarnationOf("us", "me", 100)
	old, back := incarnationOf("eu", "old", 100), incarnationOf("eu", "back", 50) // its clock went backwards
	tests := []struct {
		name string
		play func(v *view)
		want string
	}{
		{"nobody", func(*view) {}, "[us/us/me]"},
		{"self, received through gossip", func(v *view) { v.update(self, 9, noAddr) }, "[us/us/me]"},
		{"with equal numbers, the incarnation discovered later", func(v *view) {
			v.update(old, 1, noAddr)
			v.update(back, 1, noAddr)
		}, "[eu/eu/back us/us/me]"},
		{"the higher number, regardless of discovery order", func(v *view) {
			v.update(back, 2, noAddr)
			v.update(old, 1, noAddr)
		}, "[eu/eu/back us/us/me]"},
		{"a number that rises", func(v *view) {
			v.update(back, 1, noAddr)
			v.update(old, 1, noAddr)
			v.update(back, 2, noAddr)
		}, "[eu/eu/back us/us/me]"},
		{"the old incarnation again when the new one ends", func(v *view) {
			v.update(old, 1, noAddr)
			v.update(back, 1, noAddr)
			v.ended(back.member())
		}, "[eu/eu/old us/us/me]"},
		{"an ended incarnation that reappears is not newer", func(v *view) {
			v.update(old, 1, noAddr)
			v.ended(old.member())
			v.update(back, 1, noAddr)
			v.update(old, 1, noAddr)
		}, "[eu/eu/back us/us/me]"},
		{"all ended", func(v *view) {
			v.update(old, 1, noAddr)
			v.ended(old.member())
			v.ended("unknown")
		}, "[us/us/me]"},
		{"self, not another incarnation of this node", func(v *view) {
			v.update(incarnationOf("us", "another", 200), 7, noAddr)
		}, "[us/us/me]"},
	}
	for _, tt := range tests {
		v := newView(self)
		tt.play(v)
		if got := names(v.nodes()); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestNumberRisesOnlyAboveOlderIncarnations(t *testing.T) {
	self := incarnationOf("us", "m", 100)
	tests := []struct {
		name   string
		other  Node
		number uint64
		want   uint64
	}{
		{"an older incarnation with the same number", incarnationOf("us", "x", 99), 3, 4},
		{"an older incarnation with a higher number", incarnationOf("us", "x", 99), 8, 9},
		{"an older incarnation with a lower number", incarnationOf("us", "x", 99), 2, 3},
		{"a later incarnation", incarnationOf("us", "x", 101), 8, 3},
		{"the same start, a lesser boot", incarnationOf("us", "a", 100), 3, 4},
		{"the same start, a greater boot", incarnationOf("us", "z", 100), 3, 3},
		{"another node", incarnationOf("eu", "x", 99), 8, 3},
		{"the maximum number", incarnationOf("us", "x", 99), maxIncarnation, 3},
	}
	for _, tt := range tests {
		v := newView(self)
		v.update(tt.other, tt.number, noAddr)
		v.setLiveness(tt.other.member(), former)
		if got := v.neededNumber(3); got != tt.want {
			t.Errorf("%s: got %d, want %d", tt.name, got, tt.want)
		}
		v.ended(tt.other.member())
		if got := v.neededNumber(3); got != 3 {
			t.Errorf("%s, ended: got %d, want 3", tt.name, got)
		}
	}
}

// A crash-looping node does not exhaust memory, and live incarnations are never evicted.
func TestViewEvictsOldestEndedIncarnations(t *testing.T) {
	v := newView(incarnationOf("us", "me", 1))
	first := incarnationOf("ap", "first", 1)
	v.update(first, 1, noAddr)
	for i := range 2 * maxEnded {
		n := incarnationOf("eu", fmt.Sprint(i), int64(i))
		v.update(n, 1, noAddr)
		v.ended(n.member())
	}
	if len(v.incarnations) != maxEnded+1 {
		t.Errorf("%d incarnations are kept, want %d", len(v.incarnations), maxEnded+1)
	}
	if got := names(v.nodes()); got != "[ap/ap/first us/us/me]" {
		t.Errorf("got %s", got)
	}
}

// Both duplicates must pick the same winner.
func TestDuplicatesAgreeOnWinner(t *testing.T) {
	node := func(boot string, started int64, epoch uint64) Node {
		n := incarnationOf("us", boot, started)
		n.Epoch = epoch
		return n
	}
	for _, tt := range []struct {
		name        string
		stays, goes Node
	}{
		{"the newer epoch", node("new", 200, 3), node("old", 100, 2)},
		{"the newer epoch, however late it began", node("new", 100, 3), node("old", 200, 2)},
		{"open logs", node("open", 200, 1), node("starting", 100, 0)},
		{"the older process, if neither is open", node("first", 100, 0), node("second", 200, 0)},
		{"the older process, if both are in one epoch", node("first", 100, 2), node("copy", 200, 2)},
		{"one of two that began together", node("a", 100, 0), node("b", 100, 0)},
	} {
		for _, self := range []Node{tt.stays, tt.goes} {
			other := tt.stays
			if self == tt.stays {
				other = tt.goes
			}
			v := newView(self)
			v.update(other, 7, noAddr)
			if duplicates, complete := v.duplicates(); len(duplicates) > 0 || complete {
				t.Errorf("%s: %v counts as a duplicate before it was probed", tt.name, duplicates)
			}
			v.setLiveness(other.member(), duplicate)
			want, number := []Duplicate{{Node: other, Prevails: self == tt.goes}}, uint64(1)
			if self == tt.stays {
				number = 8
			}
			if duplicates, complete := v.duplicates(); !complete || !slices.Equal(duplicates, want) {
				t.Errorf("%s: %s sees %v", tt.name, self.Boot, duplicates)
			}
			if got := v.neededNumber(1); got != number {
				t.Errorf("%s: %s has the number %d, want %d", tt.name, self.Boot, got, number)
			}
		}
	}
}
