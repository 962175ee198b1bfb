package engine

import (
	"context"
	"fmt"
	"math"
	"time"

	"geomq/broker/store/commitlog"
	"geomq/geo"
)

const (
	// copyBytes is the compressed size of the entries in one request. Each member of the target decodes them in its loop.
	copyBytes = 256 << 10
	// shortRound is the duration of a round of copying after which the source is closed.
	shortRound = 100 * time.Millisecond
)

// errConcealed means that the source's damage may conceal a deletion or a restored entry. The next move copies it as damage.
var errConcealed = fmt.Errorf("%w: entries were damaged while they were copied", ErrConflict)

// progress describes what a mover has copied.
type progress struct {
	// first and last are the ends of the target's extent, and lastID is the last offset whose message ID it has.
	first, last, lastID geo.Offset
	// edited is the index of the source's WAL up to which the target has its deletions and restored entries.
	edited uint64
}

// copyMost is step 3. It also ends if the rounds stop getting shorter.
func (m *mover) copyMost(ctx context.Context) error {
	for previous := time.Duration(math.MaxInt64); ; {
		began := time.Now()
		if _, err := m.copyRound(ctx); err != nil {
			return err
		}
		took := time.Since(began)
		if took < shortRound || took >= previous {
			return nil
		}
		previous = took
	}
}

// closeAndCopyRest is steps 4 and 5. It gives up rather than keep the part closed for long.
func (m *mover) closeAndCopyRest(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if err := m.write(ctx, m.source, moveCall{Step: stepClose}); err != nil {
		return err
	}
	source, err := m.copyRound(ctx)
	if err != nil {
		return err
	}
	return m.write(ctx, m.target, moveCall{Step: stepCopy, Source: &source.Info})
}

// copyRound gives the target at least the entries, holes and message IDs that the source has at the call. It returns that state.
func (m *mover) copyRound(ctx context.Context) (*moveReply, error) {
	source, err := m.inspect(ctx, m.source, moveQuery{Cursors: true})
	if err != nil {
		return nil, err
	}
	copied := geo.Range{First: 1, Last: m.last}
	if err := m.copyChunks(ctx, source.Extent); err != nil {
		return nil, err
	}
	if err := m.copyIDs(ctx, source.Extent.Last); err != nil {
		return nil, err
	}
	// The source may have been repaired since its damage was copied, and a repair is not an edit.
	target, err := m.inspect(ctx, m.target, moveQuery{})
	if err != nil {
		return nil, err
	}
	for _, offsets := range geo.Union(append(source.Info.Edits.After(m.edited).Intersect(copied), target.Damaged...)) {
		if err := m.copyEdits(ctx, offsets); err != nil {
			return nil, err
		}
	}
	m.edited = source.Applied
	return source, nil
}

// copyChunks makes the target begin no earlier than an extent, and end no earlier.
func (m *mover) copyChunks(ctx context.Context, extent geo.Range) error {
	for m.first < extent.First || m.last < extent.Last {
		rest := geo.Range{First: m.last + 1, Last: extent.Last}
		source, err := m.inspect(ctx, m.source, moveQuery{Chunks: rest, MaxBytes: copyBytes})
		if err != nil {
			return err
		}
		first := max(source.Extent.First, m.first)
		last := max(m.last, first-1)
		if len(source.Chunks) > 0 {
			last = max(last, source.Covered.Last)
		}
		if first == m.first && last == m.last {
			return errMoveEnded // the source has lost its end
		}
		if err := m.write(ctx, m.target, moveCall{Step: stepCopy, First: first, Chunks: source.Chunks}); err != nil {
			return err
		}
		m.first = first
		m.last = last
	}
	return nil
}

func (m *mover) copyIDs(ctx context.Context, through geo.Offset) error {
	for m.lastID < through {
		source, err := m.inspect(ctx, m.source, moveQuery{IDsFrom: m.lastID + 1})
		if err != nil || len(source.IDs) == 0 {
			return err
		}
		if err := m.write(ctx, m.target, moveCall{Step: stepCopy, IDs: source.IDs}); err != nil {
			return err
		}
		m.lastID = source.IDs[len(source.IDs)-1].Offset
	}
	return nil
}

// copyEdits gives the target the source's holes among some offsets, and the entries that it lacks there.
func (m *mover) copyEdits(ctx context.Context, offsets geo.Range) error {
	for offsets.Len() > 0 {
		source, err := m.inspect(ctx, m.source, moveQuery{Holes: offsets})
		if err != nil {
			return err
		}
		target, err := m.inspect(ctx, m.target, moveQuery{Holes: source.Covered})
		if err != nil {
			return err
		}
		offsets.First = target.Covered.Last + 1
		common := target.Covered.Intersect(source.Extent).Intersect(target.Extent)
		if len(geo.Minus(source.Damaged.Intersect(common), target.Damaged)) > 0 {
			return errConcealed
		}
		if deleted := geo.Minus(source.Holes.Intersect(common), target.Holes); len(deleted) > 0 {
			if err := m.edit(ctx, Request{Delete: deleted}); err != nil {
				return err
			}
		}
		absent := geo.Union(append(target.Holes, target.Damaged...)).Intersect(common)
		for _, restored := range geo.Minus(geo.Minus(absent, source.Holes), source.Damaged) {
			if err := m.restore(ctx, restored); err != nil {
				return err
			}
		}
	}
	return nil
}

// restore copies the entries at some offsets, a chunk at a time, because they are sent without compression.
func (m *mover) restore(ctx context.Context, offsets geo.Range) error {
	for offsets.Len() > 0 {
		source, err := m.inspect(ctx, m.source, moveQuery{Chunks: offsets, MaxBytes: 1})
		if err != nil || len(source.Chunks) == 0 { // they have been trimmed
			return err
		}
		entries, err := commitlog.Entries(source.Chunks)
		if err != nil || commitlog.HasDamage(source.Chunks) {
			return errConcealed
		}
		if err := m.edit(ctx, Request{Restore: entries}); err != nil {
			return err
		}
		offsets.First = source.Covered.Last + 1
	}
	return nil
}

// inspect reads one of the copies at its leader.
func (m *mover) inspect(ctx context.Context, name string, q moveQuery) (*moveReply, error) {
	var result reply
	c := &call{Op: opInspect, Shard: name, Request: Request{Part: m.part}, Move: moveCall{ID: m.id, Query: q}}
	err := m.repeat(ctx, func(ctx context.Context, _ *directory) (err error) {
		result, err = m.engine.forward(ctx, c)
		return err
	})
	return result.Move, err
}

// write executes a step whose repetition has no effect, however late it arrives.
func (m *mover) write(ctx context.Context, name string, c moveCall) error {
	c.ID = m.id
	return m.repeat(ctx, func(ctx context.Context, _ *directory) error {
		_, err := m.engine.forward(ctx, &call{Op: opMove, Shard: name, Request: Request{Part: m.part}, Move: c})
		return err
	})
}

// edit deletes or restores entries of the target. An unknown outcome ends the move, because the request could still arrive after a
// later edit of the same offsets.
func (m *mover) edit(ctx context.Context, r Request) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	r.Part = m.part
	return m.engine.retry(ctx, func() error {
		_, err := m.engine.forward(ctx, &call{Op: opMove, Shard: m.target, Request: r, Move: moveCall{Step: stepCopy, ID: m.id}})
		return err
	}, ErrUnavailable)
}
