package vote

import (
	"slices"
	"time"

	"geomq/geo"
)

func (n *node) execute(a Action) {
	w := n.w
	switch a := a.(type) {
	case Write:
		n.write(a)
	case SendRequest:
		w.send(n.name, a.To, Requested{From: n.name, Request: a.Request})
	case SendGrant:
		w.send(n.name, a.To, Granted{From: n.name, Grant: a.Grant})
	case Freeze:
		n.until, n.opening = 0, Term{}
		n.later(40*time.Millisecond, func() Event {
			return Frozen{Term: a.Term, Positions: []Position{n.position(n.end)}}
		})
	case Opening:
		w.logf("%s opens %s: %s", n.name, a.Term, a.Plans[0].Table)
		n.opening = a.Term
		n.later(300*time.Millisecond, func() Event { return n.openEpoch(a) })
	case Extend:
		n.extend(a)
	case Fence:
		w.logf("%s fences itself: %s", n.name, a.Why)
		n.until, n.opening = 0, Term{}
	case Lost:
		w.logf("%s has lost to %s", n.name, a.To)
	}
}

// later runs do within d, unless the process ends first.
func (n *node) later(d time.Duration, do func() Event) {
	incarnation := n.incarnation
	n.w.after(n.w.takes(d), func() {
		if n.incarnation != incarnation || n.machine == nil {
			return
		}
		if e := do(); e != nil {
			n.step(e)
		}
	})
}

// write persists records in order. A crash loses those still pending.
func (n *node) write(a Write) {
	incarnation := n.incarnation
	n.lastWrite = max(n.lastWrite, n.w.now) + n.w.takes(40*time.Millisecond)
	n.w.after(n.lastWrite-n.w.now, func() {
		if n.incarnation != incarnation {
			return
		}
		n.w.checkRecord(n, a.Record)
		n.disk = append(n.disk, wire(a.Record))
		n.w.logf("%s: %s", n.name, a.Record)
		n.later(10*time.Millisecond, func() Event { return Written{ID: a.ID} })
		n.maybeCrash(a.Record.Kind)
	})
}

// maybeCrash sometimes crashes the process just after a record reached the disk, before the machine is notified.
func (n *node) maybeCrash(kind Kind) {
	odds := 60
	if kind == KindPromise {
		odds = 6
	}
	if n.w.calm || n.w.rand.IntN(odds) > 0 {
		return
	}
	n.crash()
	n.w.after(n.w.span(0, 100*time.Millisecond), n.restart)
}

func (n *node) position(offset geo.Offset) Position {
	return Position{Log: theLog, Epochs: newest(n.table), Offset: offset}
}

// openEpoch fetches the tail and returns Ready with the new table.
func (n *node) openEpoch(o Opening) Event {
	if n.opening != o.Term {
		return nil
	}
	plan := o.Plans[0]
	for _, s := range plan.Sources {
		from := n.w.node(s.Peer)
		if from == n {
			break
		}
		if from.machine != nil && n.w.open(s.Peer, n.name) {
			n.fetch(from, s.Position.Offset)
			break
		}
	}
	table := slices.Clone(n.table)
	for i, e := range plan.Table {
		if e.Number <= table.Latest().Number {
			continue
		}
		if i == len(plan.Table)-1 { // earlier than planned if the best source was unreachable
			e.PrevEnd = max(n.end, table.Latest().First-1)
		}
		table = append(table, e)
	}
	if err := table.Validate(); err != nil {
		n.w.fail("%s made a table %s: %v", n.name, table, err)
	}
	n.asked = table.Latest().First + ahead
	n.notes = n.inherit(o, Position{Log: theLog, Epochs: newest(table), Offset: n.asked})
	return Ready{Term: o.Term, Positions: n.notes.wants()}
}

// fetch copies another holder's entries, as a link does.
func (n *node) fetch(from *node, through geo.Offset) {
	if !from.table.Extends(n.table) {
		if !n.table.Extends(from.table) {
			n.w.fail("%s has a table %s and %s %s", n.name, n.table, from.name, from.table)
		}
		return
	}
	for _, e := range from.table[len(n.table):] {
		if n.end >= e.First {
			n.w.fail("%s reached %d and %s began epoch %d at %d", n.name, n.end, from.name, e.Number, e.First)
			return
		}
		n.end = e.First - 1 // the rest goes to the ledger
	}
	n.table, n.end = from.table, max(n.end, min(from.end, through))
}

// work produces entries as master, or replicates from other holders.
func (n *node) work() {
	if n.machine != nil && !n.asleep {
		n.produce()
		n.follow()
	}
	n.w.after(n.w.span(5*time.Millisecond, 40*time.Millisecond), n.work)
}

func (n *node) produce() {
	if !n.valid() || n.machine == nil {
		return
	}
	room := positionOf(n.positions, theLog).Offset
	for range n.w.rand.IntN(8) {
		if n.end >= room {
			break
		}
		n.end++
		if n.end <= n.w.newest {
			n.w.fail("%s assigns offset %d in epoch %d, but %d was already assigned", n.name, n.end, n.table.Latest().Number, n.w.newest)
		}
		n.w.newest = n.end
	}
	if n.end+ahead/2 > n.asked {
		n.asked = n.end + ahead
		n.raise(n.position(n.end + ahead))
	}
	n.decide()
}

// raise reserves more offsets.
func (n *node) raise(r Position) {
	positions := []Position{r}
	if n.notes != nil {
		n.notes.all[theLog] = r
		positions = n.notes.wants()
	}
	n.step(Raise{Positions: positions})
}

func (n *node) follow() {
	if !slices.Contains(n.holders, n.name) || n.valid() {
		return
	}
	for _, from := range n.w.nodes {
		if from == n || from.machine == nil || !n.w.open(from.name, n.name) || n.w.rand.IntN(2) == 0 ||
			!n.machine.Accepts(from.table.Latest().Number) {
			continue
		}
		was := n.end
		n.fetch(from, from.end)
		if n.end != was {
			n.w.checkPromise(n, from.table.Latest().Number)
		}
	}
}

func (n *node) extend(a Extend) {
	if n.serves != a.Term {
		n.serves = a.Term
		n.w.served++
		n.w.logf("%s serves term %s", n.name, a.Term)
	}
	n.w.checkOneWriter(n)
	n.w.checkOffsets(n, a)
	n.record(positionOf(a.Positions, theLog).Epochs)
	n.until, n.positions = max(n.until, a.Until), a.Positions
	n.applyNotes()
}

// record starts the epochs that are missing from the table.
func (n *node) record(epochs geo.Epochs) {
	for _, e := range epochs {
		if e.Number <= n.table.Latest().Number {
			continue
		}
		n.table, n.end = append(slices.Clone(n.table), e), e.First-1
	}
	if err := n.table.Validate(); err != nil {
		n.w.fail("%s made a table %s: %v", n.name, n.table, err)
	}
}

// latest returns the newest durable record of a kind.
func (n *node) latest(kind Kind) *Record {
	for i := len(n.disk) - 1; i >= 0; i-- {
		if n.disk[i].Kind == kind {
			return &n.disk[i]
		}
	}
	return nil
}

// checkOneWriter verifies I7: at most one node may serve. Leases are judged by each node's own clock, even if its
// process is paused.
func (w *world) checkOneWriter(n *node) {
	for _, other := range w.nodes {
		if other != n && other.valid() {
			w.fail("%s may serve term %s while %s may serve %s", n.name, n.serves, other.name, other.serves)
		}
	}
}

// checkOffsets verifies that a majority has the reserved offsets on disk.
func (w *world) checkOffsets(n *node, a Extend) {
	voters := n.machine.Status().Voters
	if !voters.Majority(func(p PeerID) bool {
		vote := w.node(p).latest(KindVote)
		return vote != nil && covers(vote.Positions, a.Positions)
	}) {
		w.fail("%s may use offsets up to %d, and no majority knows", n.name, positionOf(a.Positions, theLog).Offset)
	}
}

func (w *world) checkPromise(n *node, epoch uint64) {
	if promise := n.latest(KindPromise); promise != nil && epoch < promise.Epoch {
		w.fail("%s has taken entries of epoch %d after it promised %d", n.name, epoch, promise.Epoch)
	}
}

// checkRecord verifies a record when it reaches the disk.
func (w *world) checkRecord(n *node, r Record) {
	switch {
	case r.Kind == KindVote:
		w.checkVote(n, r)
	case r.Kind == KindPromise && r.Positions[0].Offset != n.end && r.Epoch > n.table.Latest().Number:
		w.fail("%s promised to end at %d and ends at %d", n.name, r.Positions[0].Offset, n.end)
	case r.Kind == KindClaim && r.Stage == Elected:
		w.checkElection(r)
	}
}

// checkVote verifies that a vote never changes within a term, and never goes back.
func (w *world) checkVote(n *node, r Record) {
	last := n.latest(KindVote)
	if last == nil {
		return
	}
	if r.Term.N < last.Term.N || r.Term.N == last.Term.N && r.Term != last.Term || r.Epoch < last.Epoch {
		w.fail("%s votes for %s after %s", n.name, r.Term, last.Term)
	}
	if !covers(r.Positions, last.Positions) {
		w.fail("%s forgets offsets that were used", n.name)
	}
	if r.Voters.Version > last.Voters.Version {
		w.changed++
	}
}

// checkElection verifies that a term has one winner, with a majority of durable votes.
func (w *world) checkElection(r Record) {
	if other, there := w.winners[r.Term.N]; there && other != r.Peer {
		w.fail("%s and %s have won term %d", other, r.Peer, r.Term.N)
	}
	w.winners[r.Term.N] = r.Peer
	if r.Override == nil && !r.Voters.Majority(func(p PeerID) bool {
		return slices.ContainsFunc(w.node(p).disk, func(v Record) bool { return v.Kind == KindVote && v.Term == r.Term })
	}) {
		w.fail("%s says that it won term %d, and its votes are not on disk", r.Peer, r.Term.N)
	}
}
