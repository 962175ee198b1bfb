package group

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"geomq/geo"
)

// orderedQueue simulates one queue in three regions, whose producers use one key.
type orderedQueue struct {
	lines   Lines
	entries [][]int // per line, the sequence numbers published there
	worked  []int
	number  int
}

func newOrderedQueue() *orderedQueue {
	m := &orderedQueue{entries: make([][]int, 3)}
	for _, r := range []geo.Region{"a", "b", "c"} {
		m.lines = append(m.lines, Line{Origin: r, StandIn: r, Progress: Progress{Turn: Turn{Region: r}}})
	}
	return m
}

func (q *orderedQueue) at(r geo.Region) int {
	return slices.IndexFunc(q.lines, func(l Line) bool { return l.Origin == r })
}

// publish publishes the next message in the producer's current region.
func (q *orderedQueue) publish(to geo.Region) {
	i := q.at(to)
	q.number++
	q.entries[i] = append(q.entries[i], q.number)
	q.lines[i].Last++
	q.lines[i].End++
}

// work processes the next message of a line if allowed, and reports whether it did.
func (q *orderedQueue) work(i int) bool {
	l := &q.lines[i]
	next, first := l.Progress.Done.Floor()+1, q.lines.First(l.Origin)
	if first != "" && q.lines.AtHome() {
		panic("a line is blocked although AtHome is true")
	}
	if next > l.Last || first != "" {
		return false
	}
	q.worked = append(q.worked, q.entries[i][next-1])
	l.Progress.Done = UpTo(next)
	return true
}

// failOver moves a region's work to a serving region.
func (q *orderedQueue) failOver(i, successor int) {
	for j := range q.lines {
		if j == i || q.lines[j].StandIn == q.lines[i].Origin {
			q.lines[j].StandIn = q.lines[successor].Origin
		}
	}
}

// failBack reverses failOver.
func (q *orderedQueue) failBack(i int) {
	l := &q.lines[i]
	successor := q.lines[q.at(l.StandIn)]
	ahead := &Ahead{Origin: successor.Origin, Through: successor.Last, From: l.Last}
	l.StandIn = l.Origin
	l.Progress = l.Progress.HandOver(l.Origin, nil)
	l.Progress.Ahead = ahead
}

// finish runs until no line can proceed, and requires that all messages were processed.
func (q *orderedQueue) finish(t *rapid.T) {
	for moved := true; moved; {
		moved = false
		for i := range q.lines {
			moved = q.work(i) || moved
		}
	}
	if len(q.worked) != q.number {
		t.Fatalf("%d of %d were processed, and all lines are blocked: %+v", len(q.worked), q.number, q.lines)
	}
}

// TestOrderHoldsAcrossFailover uses random interleavings and backlogs at failover and failback.
func TestOrderHoldsAcrossFailover(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newOrderedQueue()
		some := func(at geo.Region) {
			for range rapid.IntRange(0, 20).Draw(t, "steps") {
				if rapid.Bool().Draw(t, "publishes") {
					m.publish(at)
					continue
				}
				m.work(rapid.IntRange(0, 2).Draw(t, "works"))
			}
		}
		for range rapid.IntRange(1, 3).Draw(t, "losses") {
			some("a")
			m.failOver(0, 1)
			some("b")
			m.failBack(0)
			some("a")
			m.finish(t)
		}
		if !slices.IsSorted(m.worked) {
			t.Fatalf("processed in this order: %v", m.worked)
		}
	})
}

// TestOrderingNeverDeadlocks fails regions over and back repeatedly, before their backlogs are processed.
func TestOrderingNeverDeadlocks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newOrderedQueue()
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			i := rapid.IntRange(0, 2).Draw(t, "region")
			j := rapid.IntRange(0, 2).Draw(t, "other")
			serves := func(k int) bool { return m.lines[k].StandIn == m.lines[k].Origin }
			switch rapid.IntRange(0, 4).Draw(t, "what") {
			case 0, 1:
				if serves(i) {
					m.publish(m.lines[i].Origin)
				}
			case 2:
				m.work(i)
			case 3:
				if i != j && serves(i) && serves(j) {
					m.failOver(i, j)
				}
			case 4:
				if !serves(i) {
					m.failBack(i)
				}
			}
		}
		m.finish(t)
	})
}

// TestOrderingSkipsRemovedMessages covers messages that are removed before they are processed.
func TestOrderingSkipsRemovedMessages(t *testing.T) {
	home := Line{Origin: "a", StandIn: "a", Progress: Progress{Ahead: &Ahead{Origin: "b", Through: 9}}, Last: 5, End: 5}
	for name, c := range map[string]struct {
		other Line
		first geo.Region
	}{
		"it is there":                           {Line{Origin: "b", StandIn: "b", Last: 12, End: 12, Progress: Progress{Done: UpTo(8)}}, "b"},
		"it is done":                            {Line{Origin: "b", StandIn: "b", Last: 12, End: 12, Progress: Progress{Done: UpTo(9)}}, ""},
		"it is yet to come":                     {Line{Origin: "b", StandIn: "b", Last: 7, End: 7, Progress: Progress{Done: UpTo(7)}}, "b"},
		"its region is lost, and nobody has it": {Line{Origin: "b", StandIn: "c", Last: 7, End: 7, Progress: Progress{Done: UpTo(7)}}, ""},
		"it was removed":                        {Line{Origin: "b", StandIn: "b", Last: 7, End: 12, Progress: Progress{Done: UpTo(7)}}, ""},
	} {
		if first := (Lines{home, c.other}).First("a"); first != c.first {
			t.Errorf("%s: a waits for %q", name, first)
		}
	}
}
