package engine

import (
	"context"
	"fmt"

	"geomq/broker/store/commitlog"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/geo/entry"
)

// maxHoles limits the ranges of one reply.
const maxHoles = 1 << 16

// moveStep is what a shard's leader does for a move. The numbers are those of move.go.
type moveStep string

const (
	stepMark    moveStep = "mark"    // 2
	stepCreate  moveStep = "create"  // 2
	stepCopy    moveStep = "copy"    // 3 and 5
	stepClose   moveStep = "close"   // 4
	stepOpen    moveStep = "open"    // 7
	stepDiscard moveStep = "discard" // 8
)

// moveCall has the arguments of the calls that belong to a move.
type moveCall struct {
	// ID is that of the move. Steps 7 and 8 have none.
	ID   uint64   `json:",omitzero"`
	Step moveStep `json:",omitzero"`
	// Source is the state of the source. With stepCopy it completes the target.
	Source *shard.Info `json:",omitzero"`
	// First, Chunks and IDs are the source's first offset, an export of its log, and some of its message IDs.
	First  geo.Offset    `json:",omitzero"`
	Chunks []byte        `json:",omitzero"`
	IDs    []entry.Entry `json:",omitzero"`
	// Unclean is moveRecord.Unclean.
	Unclean bool      `json:",omitzero"`
	Query   moveQuery `json:",omitzero"`

	// covered has the offsets of Chunks, and is set by validate.
	covered geo.Range
}

// validate returns ErrInvalid for whatever the Writer or the state machine would not accept.
func (m *moveCall) validate() (err error) {
	if m.covered, err = commitlog.Covered(m.Chunks); err != nil {
		return fmt.Errorf("%w: %v", ErrInvalid, err)
	}
	r := Request{Restore: m.IDs, Skip: m.First}
	switch {
	case m.Source != nil:
		r.Config = &m.Source.Config
	case m.Step == stepCreate:
		return fmt.Errorf("%w: a copy needs a source", ErrInvalid)
	}
	return r.validateChanges()
}

// moveQuery asks for the fields of a moveReply with the same names. It has at most one of Chunks and Holes.
type moveQuery struct {
	Cursors  bool       `json:",omitzero"`
	Chunks   geo.Range  `json:",omitzero"`
	MaxBytes int        `json:",omitzero"`
	Holes    geo.Range  `json:",omitzero"`
	IDsFrom  geo.Offset `json:",omitzero"`
}

type moveReply struct {
	// Info has all edits up to the index Applied.
	Info    shard.Info
	Applied uint64
	// Extent is the newest field, so it explains whatever was trimmed during the read.
	Extent  geo.Range
	Damaged geo.Ranges `json:",omitzero"`
	// Chunks or Holes are those of the offsets Covered, with which the query's range begins.
	Covered geo.Range     `json:",omitzero"`
	Chunks  []byte        `json:",omitzero"`
	Holes   geo.Ranges    `json:",omitzero"`
	IDs     []entry.Entry `json:",omitzero"`
}

// inspect answers a mover, with everything that was committed before the call.
func (t *term) inspect(ctx context.Context, id geo.CommitLog, c *moveCall) (reply, error) {
	if err := t.confirm(ctx); err != nil {
		return reply{}, err
	}
	r := t.replica
	result := &moveReply{Applied: r.Applied().Index}
	info, log := r.Exporter(id)
	if log == nil || info.Move.ID != c.ID {
		return reply{}, errMoveEnded
	}
	result.Info = info
	result.Damaged = log.Damaged()
	var err error
	switch q := &c.Query; {
	case q.Cursors:
	case q.MaxBytes > 0 && q.Chunks.Len() > 0:
		result.Chunks, result.Covered, err = log.Export(q.Chunks, q.MaxBytes)
	case q.Holes.First > 0:
		result.Covered = q.Holes
		result.Holes, result.Damaged, err = log.Holes(q.Holes)
	case q.IDsFrom > 0:
		result.IDs = r.RecentIDs(id, q.IDsFrom-1, copyBytes)
	}
	if err != nil {
		return reply{}, fmt.Errorf("%w: %v", ErrUnavailable, err)
	}
	if r.member != nil && !info.Move.Incoming && len(result.Damaged) > 0 {
		return reply{}, fmt.Errorf("%w at the offsets %s, which must be repaired or deleted first", ErrDamaged, result.Damaged.List())
	}
	if len(result.Holes) > maxHoles {
		result.Holes = result.Holes[:maxHoles]
		result.Covered.Last = result.Holes[maxHoles-1].Last
	}
	if !c.Query.Cursors {
		result.Info.Cursors = nil
	}
	result.Extent = log.NewReader().Extent().Range
	return reply{Move: result}, nil
}

// move executes a step. Like a handover, closing a part drops no publish.
func (t *term) move(ctx context.Context, c *call) (err error) {
	e := t.replica.engine
	m := &c.Move
	execute := func(ctx context.Context) error {
		_, err = t.write(ctx, c)
		if err == nil && (m.Step == stepClose || m.Step == stepOpen) {
			t.awaitUpdate(ctx)
		}
		return err
	}
	info, found := t.replica.Part(c.Request.Part)
	if m.Step != stepClose || !found || info.Move.Closed {
		return execute(ctx)
	}
	topics := e.cfg.Producers.Part(info).Topics
	if len(topics) == 0 {
		return execute(ctx)
	}
	peers, _ := t.findSuccessor(ctx, "")
	err = errNoLeader(t.replica.name) // in case drain fails before the step
	if failed := t.drain(ctx, topics, peers, execute); failed != nil && err == nil {
		e.cfg.Log.Warn("could not drain a log before its move, so some publishes may time out", "log", info.ID, "error", failed)
	}
	return err
}

// decideMove is like decide for a step of a move. tail is nil if the shard has no copy.
func (t *term) decideMove(c *call, tail *shard.Tail) error {
	m := &c.Move
	var state shard.Move
	if tail != nil {
		state = tail.Move()
	}
	if m.Step == stepOpen || m.Step == stepDiscard {
		t.fence.Store(shard.NewID())
	}
	switch {
	case m.Step == stepCreate && state.ID != m.ID:
		if tail != nil { // lost data has brought back a copy that the directory does not name
			tail.Remove()
		}
		t.writer.CreateIncoming(m.Source)
	case m.Step == stepCreate:
	case tail == nil && m.Step != stepCopy:
		return ErrNoPart
	case m.Step == stepMark:
		state.ID = m.ID
		tail.SetMove(state, false)
	case m.Step == stepOpen && state.Incoming && state.Count == 0:
		return ErrNoPart // it is not complete
	case m.Step == stepOpen && state.Incoming && state.ID == 0 && !m.Unclean:
		return ErrNoPart // it may have lost entries that the source has
	case m.Step == stepOpen:
		tail.SetMove(shard.Move{Count: state.Count}, m.Unclean && state.Closed)
	case m.Step == stepDiscard:
		if state.Closed {
			tail.Remove()
		}
	case state.ID != m.ID:
		return errMoveEnded
	case m.Step == stepClose:
		state.Closed = true
		tail.SetMove(state, false)
	default:
		return t.decideCopy(c, tail)
	}
	return nil
}

func (t *term) decideCopy(c *call, tail *shard.Tail) error {
	m := &c.Move
	switch {
	case len(m.Chunks) > 0 && t.writer.Full():
		return t.errFull()
	case m.covered.First > max(tail.Next(), m.First), m.covered.Last > shard.MaxOffset:
		return fmt.Errorf("%w: the offsets %s do not continue the copy", ErrInvalid, m.covered)
	}
	if m.First > 0 {
		tail.Skip(m.First - 1)
		tail.Trim(m.First)
	}
	tail.Import(m.Chunks, m.covered)
	tail.ImportIDs(m.IDs)
	c.Request.apply(tail)
	if m.Source != nil {
		tail.Complete(m.Source)
	}
	return nil
}
