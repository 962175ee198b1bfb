package sequence

import (
	"context"

	"geomq/geo"
)

// A Stamp is the offset of a message, and its origin's timestamp in nanoseconds.
type Stamp struct {
	Offset geo.Offset
	Time   int64
}

// Messages provides the messages of a log that this region has now.
type Messages interface {
	// Ends returns the last offset of each part.
	Ends(context.Context) (Position, error)
	// Next returns the first message of a part after an offset.
	Next(ctx context.Context, part geo.CommitLog, after geo.Offset) (s Stamp, ok bool, err error)
	// ExactLimit returns how many calls of Next a reader can wait for.
	ExactLimit() int
}

const (
	// maxRuns bounds the runs of a record and of a plan.
	maxRuns = 4096
	// slicesPerPart is the number of slices into which a part's backlog is cut if it is too long to read.
	slicesPerPart = 128
)

// merger orders messages by their timestamps. A reader may start at the end of a long log that nobody has read, and
// cannot wait until every timestamp has been read. After Messages.ExactLimit messages, merger therefore orders slices
// of each part by the timestamp of their last message.
type merger struct {
	messages Messages
	goal     goal
	steps    int
}

func (m *merger) exact() bool { return m.steps < m.messages.ExactLimit() }

func (m *merger) done(end Position) bool {
	return m.goal.wanted(end) || (!m.exact() && m.goal.needed(end))
}

// partCursor is the progress of a merge in one part.
type partCursor struct {
	part geo.CommitLog
	last geo.Offset // the end of the part
	// next is the end of the part's next step. It is outdated if it is not after the merged position.
	next  Stamp
	slice geo.Offset // the length of a slice
}

// merge returns the runs that follow a position.
func (m *merger) merge(ctx context.Context, from Position) (runs []Run, err error) {
	ends, err := m.messages.Ends(ctx)
	if err != nil {
		return nil, err
	}
	var cursors []*partCursor
	for _, part := range ends.parts() {
		if backlog := ends[part] - min(from[part], ends[part]); backlog > 0 {
			cursors = append(cursors, &partCursor{part: part, last: ends[part], slice: backlog/slicesPerPart + 1})
		}
	}
	position := from.Clone()
	for len(runs) < maxRuns && !m.done(position) {
		oldest, err := m.oldest(ctx, cursors, position)
		if err != nil || oldest == nil {
			return runs, err
		}
		if len(runs) == 0 || runs[len(runs)-1].Part != oldest.part {
			runs = append(runs, Run{Part: oldest.part})
		}
		runs[len(runs)-1].Count += uint64(oldest.next.Offset - position[oldest.part])
		position[oldest.part] = oldest.next.Offset
		m.steps++
	}
	return runs, nil
}

// oldest returns the cursor whose next step is the oldest, or nil at the end of all parts.
func (m *merger) oldest(ctx context.Context, cursors []*partCursor, position Position) (oldest *partCursor, err error) {
	for _, c := range cursors {
		after := position[c.part]
		if after >= c.last {
			continue
		}
		if c.next.Offset <= after {
			c.next, err = m.nextStep(ctx, c, after)
		}
		if err != nil {
			return nil, err
		}
		if oldest == nil || c.next.Time < oldest.next.Time {
			oldest = c
		}
	}
	return oldest, nil
}

// nextStep returns the end of the next message or slice of a part. Offsets without messages are a step of their own,
// with the time 0, so that they are ordered as early as possible.
func (m *merger) nextStep(ctx context.Context, c *partCursor, after geo.Offset) (Stamp, error) {
	next, ok, err := m.messages.Next(ctx, c.part, after)
	switch {
	case err != nil:
		return Stamp{}, err
	case !ok:
		return Stamp{Offset: c.last}, nil
	case next.Offset > after+1:
		return Stamp{Offset: min(next.Offset-1, c.last)}, nil
	case m.exact():
		return next, nil
	}
	sliceEnd := min(after+c.slice, c.last)
	last, _, err := m.messages.Next(ctx, c.part, sliceEnd-1)
	return Stamp{Offset: sliceEnd, Time: max(last.Time, next.Time)}, err
}
