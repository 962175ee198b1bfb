package master

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/log/logstore"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/vote"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// In a region with an elected master, the queue layouts of logs are stored in a note at the voters. A change takes
// effect once a majority has it on disk, so the next master knows of it and completes it. No note is needed while all
// logs have their original single queue. The note also has the record of double write.

const decidePollInterval = 50 * time.Millisecond

// notes manages the current term's note.
type notes struct {
	*shared
	term *term // its lock guards applied, proposed and unconfigured
	// proposing serialises proposals.
	proposing sync.Mutex
	applied   geo.Offset // number of the term's last applied note
	proposed  geo.Offset // number of the term's last note that changes a layout
	// unconfigured holds the decisions about logs that are not in this node's configuration.
	unconfigured layouts
	// recorded is the record of double write that a majority has stored in this term, or nil.
	recorded atomic.Pointer[doubleWrite]
}

// noteItem is an element of a note, which is a JSON array. It has either a layout or the record of double write. A master of 0.5.0
// takes the latter for the layout of an unknown log, and drops its content when it rewrites the note.
type noteItem struct {
	logs.Generation
	DoubleWrite *doubleWrite `json:"double_write,omitempty"`
}

// layouts are the current generations of the region's logs.
type layouts []logs.Generation

// of returns the index of a log, or -1.
func (l layouts) of(log geo.LogName) int {
	return slices.IndexFunc(l, func(g logs.Generation) bool { return g.Log == log })
}

// inherit applies the decisions of earlier masters before any log is opened. A log that the note omits uses its locally
// known generation. If there is none, it has one queue if it has been written, and otherwise the configured layout.
// afterAlone reports that there is a note without double write.
func (n *notes) inherit(opening vote.Opening) (afterAlone bool) {
	note := opening.Note
	decided, record := n.read(note)
	n.recorded.Store(nil)
	for _, log := range n.Configured.Own() {
		g, known := n.Queues.Known(log.Name, n.Config.Region)
		if at := decided.of(log.Name); at >= 0 {
			g = decided[at]
		} else if !known {
			g = logs.Generation{Log: log.Name, Spread: log.Spread()}
			if n.written(geo.CommitLog{Log: log.Name, Queue: geo.SoleQueue, Origin: n.Config.Region}) {
				g.Spread = geo.Spread{}
			}
		}
		n.Queues.Inherit(g)
	}
	n.term.mu.Lock()
	defer n.term.mu.Unlock()
	n.applied = 1
	n.proposed = 0
	n.term.inherited = inheritedRecord(record, opening, n.Boot)
	n.unconfigured = slices.DeleteFunc(decided, func(g logs.Generation) bool {
		return slices.ContainsFunc(n.Configured.Own(), func(l configs.Log) bool { return l.Name == g.Log })
	})
	if now := n.noted(); len(now) > 0 || note.Note != "" {
		n.term.wanted[vote.NoteLog] = n.write(1, now, nil)
	}
	return note.Note != "" && record == nil
}

// written reports whether earlier masters may have written to a queue.
func (n *notes) written(id geo.CommitLog) bool {
	n.term.mu.Lock()
	defer n.term.mu.Unlock()
	return n.term.plans[id.Stream()].Table.Latest().First > 1
}

// noted returns the generations that the voters must store. term.mu must be held.
func (n *notes) noted() layouts {
	all := slices.Clone(n.unconfigured)
	for _, log := range n.Configured.Own() {
		if g, _ := n.Queues.Known(log.Name, n.Config.Region); g.Number > 0 || g.Spread.Several() {
			all = append(all, g)
		}
	}
	return all
}

// write builds the term's note with that number. term.mu must be held.
func (n *notes) write(number geo.Offset, all layouts, record *doubleWrite) vote.Position {
	var items []noteItem
	for _, g := range all {
		items = append(items, noteItem{Generation: g})
	}
	if record != nil {
		items = append(items, noteItem{DoubleWrite: record})
	}
	text, _ := json.Marshal(items) // cannot fail
	return vote.Position{Log: vote.NoteLog, Epochs: geo.Epochs{{Number: n.term.epoch, First: 1}}, Offset: number, Note: string(text)}
}

func (n *notes) read(note vote.Position) (all layouts, record *doubleWrite) {
	if note.Note == "" {
		return nil, nil
	}
	var items []noteItem
	if err := json.Unmarshal([]byte(note.Note), &items); err != nil {
		n.Log.Error("could not decode the stored queue layouts", "text", note.Note, "error", err)
	}
	for _, item := range items {
		switch {
		case item.DoubleWrite != nil:
			record = item.DoubleWrite
		case item.Log != "":
			all = append(all, item.Generation)
		}
	}
	return all, record
}

// fits reports whether the voters can store a note. legacy is the reason that Election.limit gives.
func fits(note vote.Position, legacy string) bool {
	return note.Fits() && (legacy == "" || vote.FitsLegacy([]vote.Position{note}))
}

// Decide blocks until the generation takes effect. If ctx is cancelled first, it may still take effect, even under the
// next master.
func (n *notes) Decide(ctx context.Context, g logs.Generation) error {
	epoch := n.term.Epoch()
	if err := n.propose(g); err != nil {
		return err
	}
	for {
		if known, _ := n.Queues.Known(g.Log, n.Config.Region); known.Number >= g.Number {
			return nil
		}
		if n.CheckLeader() != nil || n.term.Epoch() != epoch {
			return fmt.Errorf("%w: %s lost its lease during the change; the next master may or may not complete it: see geomq log ls", api.ErrRefused, n.Config.Node)
		}
		if !sys.Sleep(ctx, decidePollInterval) {
			return context.Cause(ctx)
		}
	}
}

// propose asks the voters to store a generation. The error wraps logstore.ErrKeyExists while another proposal is pending.
func (n *notes) propose(g logs.Generation) error {
	n.proposing.Lock()
	defer n.proposing.Unlock()
	region := n.Config.Region
	room, why := n.election.room(0)
	n.term.mu.Lock()
	last, noted := n.term.wanted[vote.NoteLog]
	more := 0
	for _, queue := range g.Queues() {
		if _, known := n.term.wanted[geo.CommitLog{Log: g.Log, Queue: queue, Origin: region}.Stream()]; !known {
			more++
		}
	}
	if !noted {
		more++
	}
	next := n.noted()
	if at := next.of(g.Log); at >= 0 {
		next[at] = g
	} else {
		next = append(next, g)
	}
	_, record := n.read(last)
	note := n.write(max(last.Offset, n.applied)+1, next, record)
	known, _ := n.Queues.Known(g.Log, region)
	serves, pending := n.term.serves, n.proposed > n.applied || known.Number >= g.Number
	n.term.mu.Unlock()
	switch {
	case !serves:
		return n.CheckLeader()
	case pending:
		return fmt.Errorf("%w: another change was decided, or is about to be", logstore.ErrKeyExists)
	case more > room || !fits(note, why):
		return fmt.Errorf("%w: the voters for the master of %s can track %d more queues and logs, but this needs %d: %s", api.ErrRefused, region, room, more, cmp.Or(why, "use fewer queues"))
	}
	if err := n.term.want(note); err != nil {
		return fmt.Errorf("%w: the voters for the master of %s %w", api.ErrRefused, region, err)
	}
	n.term.mu.Lock()
	defer n.term.mu.Unlock()
	n.proposed = note.Offset
	return nil
}

// applyNote applies a note once a majority of the voters has stored it.
func (n *notes) applyNote() {
	n.term.mu.Lock()
	note := n.term.granted[vote.NoteLog]
	changed := n.term.serves && note.Offset > n.applied
	proposed := n.proposed > n.applied
	if changed {
		n.applied = note.Offset
	}
	n.term.mu.Unlock()
	if !changed || !proposed {
		return
	}
	decided, _ := n.read(note)
	for _, g := range decided {
		if known, _ := n.Queues.Known(g.Log, n.Config.Region); known.Number < g.Number {
			n.Queues.Adopt(g)
		}
	}
}

// supersedeNote overwrites an earlier master's note that this master did not inherit. It never took effect, but the
// next master would apply it.
func (n *notes) supersedeNote() {
	n.term.mu.Lock()
	_, noted := n.term.wanted[vote.NoteLog]
	alone := n.term.serves && !noted
	note := n.write(1, nil, nil)
	n.term.mu.Unlock()
	if alone && n.election.Status().Noted {
		_ = n.term.want(note) // repeated each second
	}
}
