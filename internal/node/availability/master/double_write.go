package master

import (
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/vote"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/logs"
)

// doubleWrite is the part of a note which says that the slave has every acknowledged message of some logs. A note without it says
// that the master is alone.
type doubleWrite struct {
	// Run identifies the slave's process. A later process may have an older disk or another configuration, or may have been
	// stopped while an operator promoted the master without a majority.
	Run  string        `json:"run"`
	Logs []geo.LogName `json:"logs"` // sorted
}

// covers reports whether d, which may be nil, names a log.
func (d *doubleWrite) covers(log geo.LogName) bool {
	if d == nil {
		return false
	}
	_, found := slices.BinarySearch(d.Logs, log)
	return found
}

// standby is a node's announcement of its state as a slave. It is zero while the node stops.
type standby struct {
	Run string `json:"run"`
	// Settled reports that no copy with double write may have lost entries.
	Settled bool `json:"settled,omitempty"`
}

// Announce sets the state that this party sends to the other holders.
func (e *Election) Announce(s standby) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.standby = s
}

// StandbyOf returns the last announcement of another holder.
func (e *Election) StandbyOf(p vote.PeerID) standby {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.peer(p).legacy {
		return standby{Run: "0.5.0"} // it runs, but is never ready
	}
	return e.peer(p).standby
}

// announceStandby tells the master whether this node is ready for double write.
func (m *Member) announceStandby() {
	inDoubt := func(l *ownLog) bool { return m.Config.DoubleWrites(l.Current()) && !l.verified() }
	settled := m.isSlave() && !slices.ContainsFunc(m.all(), inDoubt)
	m.election.Announce(standby{Run: m.Boot, Settled: settled})
}

// Slave identifies the process of the region's other node, and reports whether it is ready for double write. run is "" if that
// node is stopping, or has been silent for longer than timeout.
func (m *Member) Slave(timeout time.Duration) (run string, settled bool) {
	slave := vote.PeerID(logs.Siblings(m.Config)[0])
	if m.election.SinceSeen(slave) > timeout {
		return "", false
	}
	announced := m.election.StandbyOf(slave)
	return announced.Run, announced.Settled
}

// runDoubleWrite runs Deps.DoubleWrite during a term. afterAlone reports that the last master's note had no double write.
func (m *Member) runDoubleWrite(ctx context.Context, afterAlone bool) {
	m.WhileLeader(ctx, func(ctx context.Context) {
		if afterAlone && slices.ContainsFunc(m.all(), func(l *ownLog) bool { return m.Config.DoubleWrites(l.Current()) }) {
			m.Events.Record(control.Record{
				Kind: control.DoubleWrite, Key: string(control.DoubleWrite) + "/takeover",
				Text: fmt.Sprintf("%s became master of %s while the voters had on record that the last master continued alone", m.Config.Node, m.Config.Region),
			})
		}
		m.DoubleWrite(ctx)
	})
}

// RecordAlone blocks until a majority of the voters has a note of this term without double write. It returns only the error of ctx.
func (n *notes) RecordAlone(ctx context.Context) error {
	number, err := n.request(nil)
	if err != nil { // the voters have never had room for a note, so none records double write
		return ctx.Err()
	}
	return n.awaitRecord(ctx, number, nil)
}

// RecordDoubleWrite blocks until a majority of the voters has stored that a run of the slave has every acknowledged message of
// some logs, which must be sorted.
func (n *notes) RecordDoubleWrite(ctx context.Context, run string, covered []geo.LogName) error {
	// A later master overwrites the note only if it inherits one. If this were the first, it could reach a single voter, and
	// outlast the next term there.
	n.term.mu.Lock()
	_, noted := n.term.granted[vote.NoteLog]
	n.term.mu.Unlock()
	if !noted {
		return errNoRoom
	}
	record := &doubleWrite{Run: run, Logs: covered}
	number, err := n.request(record)
	if err != nil {
		return err
	}
	return n.awaitRecord(ctx, number, record)
}

// request asks the voters to store a record, or nil for none, beside the layouts. It returns the number of that note.
func (n *notes) request(record *doubleWrite) (number geo.Offset, err error) {
	n.proposing.Lock()
	defer n.proposing.Unlock()
	_, legacy := n.election.limit()
	n.term.mu.Lock()
	last, noted := n.term.wanted[vote.NoteLog]
	all, before := n.read(last)
	note := n.write(max(last.Offset, n.applied)+1, all, record)
	n.term.mu.Unlock()
	if noted && before == nil && record == nil {
		return last.Offset, nil
	}
	if record != nil && !fits(note, legacy) {
		return 0, errNoRoom
	}
	if n.term.want(note) != nil {
		return 0, errNoRoom
	}
	return note.Offset, nil
}

// awaitRecord blocks until a majority has stored the note with that number, and then shows its record in the status.
func (n *notes) awaitRecord(ctx context.Context, number geo.Offset, record *doubleWrite) error {
	for ctx.Err() == nil {
		n.term.mu.Lock()
		stored := n.term.granted[vote.NoteLog].Offset >= number
		changed := n.term.changed
		n.term.mu.Unlock()
		if stored {
			n.recorded.Store(record)
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// inheritedRecord returns the record of double write on which a newly elected node can rely, or nil. After an operator's override,
// the node has not read the votes of a majority, so the last master may have recorded since that it was alone.
func inheritedRecord(record *doubleWrite, opening vote.Opening, run string) *doubleWrite {
	if record == nil || record.Run != run || opening.Overridden {
		return nil
	}
	return record
}

// wasDoubled reports whether a copy that has lost nothing has every entry that earlier masters have acknowledged, because they
// waited for it.
func (t *term) wasDoubled(f *checkpoint.Facts) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.inherited.covers(f.Log.Log) && f.Own.Epochs.Latest() == f.Opened.Latest()
}
