package vote

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"geomq/geo"
)

// notes are a master's decisions to add logs to the target. Each decision is a letter and a dot, and a note holds all
// of them. Added logs have no replicas, so the next master learns of them and their offsets only from the voters.
type notes struct {
	epoch uint64              // the term's epoch
	all   map[string]Position // the positions to store at the voters
	// begins holds the first offsets of the added logs. It is nil once the term serves.
	begins map[string]geo.Offset
}

// maxDecisions limits the added logs.
const maxDecisions = 12

func (s *notes) wants() []Position {
	return slices.SortedFunc(maps.Values(s.all), func(a, b Position) int { return strings.Compare(b.Log, a.Log) })
}

func positionOf(positions []Position, log string) Position {
	if at := slices.IndexFunc(positions, func(r Position) bool { return r.Log == log }); at >= 0 {
		return positions[at]
	}
	return Position{}
}

// inherit takes over the decisions of earlier masters.
func (n *node) inherit(o Opening, log Position) *notes {
	s := &notes{epoch: o.Plans[0].Table.Latest().Number, all: map[string]Position{theLog: log}, begins: map[string]geo.Offset{}}
	for _, plan := range o.Plans[1:] {
		next := plan.Table.Latest()
		s.begins[plan.Log] = next.First
		s.all[plan.Log] = Position{Log: plan.Log, Epochs: newest(plan.Table), Offset: next.First + ahead}
	}
	if o.Note.Note != "" {
		s.note(1, o.Note.Note)
	}
	return s
}

func (s *notes) note(number geo.Offset, text string) {
	s.all[NoteLog] = Position{Log: NoteLog, Epochs: geo.Epochs{{Number: s.epoch, First: 1}}, Offset: number, Note: text}
}

// decide sometimes adds a log, and writes to the existing ones.
func (n *node) decide() {
	w := n.w
	if n.notes == nil || !n.valid() {
		return
	}
	for _, r := range n.positions {
		if r.Log != theLog && r.Log != NoteLog {
			w.added[r.Log] = max(w.added[r.Log], r.Offset-geo.Offset(w.rand.IntN(ahead)))
		}
	}
	last := n.notes.all[NoteLog]
	if len(last.Note) < 2*maxDecisions && w.rand.IntN(40) == 0 {
		n.notes.note(last.Offset+1, last.Note+string(rune('a'+w.rand.IntN(26)))+".")
		n.step(Raise{Positions: n.notes.wants()})
	}
}

// applyNotes applies a decision once a majority knows it, and checks that no applied decision is lost.
func (n *node) applyNotes() {
	w := n.w
	if n.notes == nil {
		return
	}
	for log, last := range w.added {
		if begins := n.notes.begins; begins != nil && begins[log] <= last {
			w.fail("%s begins %s at %d, but %d was already assigned", n.name, log, begins[log], last)
		}
	}
	n.notes.begins = nil
	decided := positionOf(n.positions, NoteLog).Note
	if !strings.HasPrefix(decided, w.decided) {
		w.fail("%s applies the decisions %q, but %q were made", n.name, decided, w.decided)
	}
	if w.decided = decided; decided == "" {
		return
	}
	name := fmt.Sprintf("MORE-%d@us-east", len(decided)/2)
	if _, there := n.notes.all[name]; !there {
		n.notes.all[name] = Position{Log: name, Epochs: geo.Epochs{{Number: n.notes.epoch, First: 1}}, Offset: ahead}
		n.step(Raise{Positions: n.notes.wants()})
	}
}
