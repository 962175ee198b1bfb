package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/internal/logstream"
)

// Cursor holds the read position in each CommitLog, by stream name. It can be stored as JSON, ideally in the same
// transaction as the results of processing. It is valid in every region, because offsets are the same everywhere.
// If the reader started with FromNew or FromTime, the key "*" holds that time for CommitLogs that appear later.
type Cursor map[string]Position

// Position is a read position in one CommitLog.
type Position struct {
	// Epoch is the epoch of Offset, or an earlier one if a new one has just begun.
	Epoch  uint64     `json:"epoch"`
	Offset geo.Offset `json:"offset"`
	// Times is a coarse index from key timestamps to offsets (dedupe.Trail). Without it, the log's keys are reread
	// before delivery starts.
	Times string `json:"times,omitempty"`
	// Exact means that no epoch after Epoch had skipped offsets up to Offset when the entry was read. Reuse of
	// Offset after a data loss can then be detected.
	Exact bool `json:"exact,omitempty"`
	// Since is set while the reader's start has not been reached. Reading then continues at the first message after Offset
	// that its origin stored at that time or later, in nanoseconds since 1970.
	Since int64 `json:"since,omitempty"`
	// History identifies some of the entries that were read, so that a log with other entries at their offsets is detected. It is
	// opaque, and may be empty.
	History string `json:"history,omitempty"`
}

// otherStreams is the key in a Cursor whose Since applies to the CommitLogs that have no Position.
const otherStreams = "*"

// minEpochGap is the least number of offsets that a log skips when it starts an epoch after a possible data loss.
const minEpochGap = 10_000

// cursor returns the current read positions.
func (f *follower) cursor() Cursor {
	c := Cursor{}
	if f.from.Since != 0 {
		c[otherStreams] = Position{Since: f.from.Since}
	}
	for stream, at := range f.positions {
		if at.read == 0 && !at.since.IsZero() {
			continue // it will be searched by time again
		}
		p := Position{Epoch: at.epoch, Offset: at.read, Exact: at.exact, Since: geo.MomentAt(at.since).Since, History: at.history.String()}
		if !at.exact {
			p.Epoch = max(at.epoch, at.epochs.At(at.read))
		}
		if id, err := geo.ParseCommitLog(stream); err == nil && f.horizon != nil {
			p.Times = f.horizon.Trail(id).String()
		}
		c[stream] = p
	}
	return c
}

// resume restores the positions in c. The error wraps ErrCursor.
func (f *follower) resume(c Cursor) error {
	for stream, p := range c {
		if stream == otherStreams {
			f.from.Since = cmp.Or(f.from.Since, p.Since)
			continue
		}
		read, err := parseHistory(p.History, p.Offset)
		if err != nil {
			return fmt.Errorf("%w: the history of %s is invalid: %w", ErrCursor, stream, err)
		}
		f.positions[stream] = readPosition{read: p.Offset, epoch: p.Epoch, exact: p.Exact, since: timeOf(p.Since), history: read}
		id, err := geo.ParseCommitLog(stream)
		if err != nil || f.horizon == nil {
			continue
		}
		trail, err := dedupe.ParseTrail(p.Times)
		if err != nil || trail.End() > p.Offset {
			return fmt.Errorf("%w: the time index of %s does not match offset %d", ErrCursor, stream, p.Offset)
		}
		f.horizon.Resume(id, trail)
		if trail.End() < p.Offset {
			f.unread[id] = trail
		}
	}
	return nil
}

// checkEpoch returns an error if s cannot be the stream that p was read from. Epoch tables are append-only, so the
// epoch of an offset may be higher than the one recorded from a stale table, but never lower.
func (p readPosition) checkEpoch(s source) error {
	here := s.epochs.At(p.read)
	if p.read == 0 || p.read > s.last || here == 0 || here >= p.epoch {
		return nil
	}
	return fmt.Errorf("%w: offset %d of %s is in epoch %d, but the cursor has it in epoch %d", ErrCursor, p.read, s.stream, here, p.epoch)
}

// adopt replaces the epoch table of p. It logs a warning if the last entry that was read has since been lost. The
// error wraps ErrCursor if its offset was reused, because continuing would skip the entries up to it.
func (f *follower) adopt(stream string, p *readPosition, epochs geo.Epochs) error {
	known := p.epochs
	p.epochs = epochs
	if p.epoch == 0 { // nothing was read
		return nil
	}
	for _, e := range epochs {
		switch {
		case e.First <= e.PrevEnd+minEpochGap || p.read <= e.PrevEnd:
		case p.read < e.First:
			if !slices.Contains(known, e) {
				f.cfg.Logger.Warn("the log has lost entries that were already read; continuing with its next epoch",
					"log", stream, "read", p.read, "kept", e.PrevEnd, "next", e.First)
			}
		case p.exact && e.Number > p.epoch:
			return fmt.Errorf("%w: %s lost its entries after offset %d and has reused offset %d; read it again from offset %d",
				ErrCursor, stream, e.PrevEnd, p.read, e.First)
		}
	}
	return nil
}

// refreshEpochs fetches the epoch table before the first entry of a connection and after each large gap, so that
// the epoch of the entry at offset is known.
func (s *session) refreshEpochs(ctx context.Context, stream string, offset geo.Offset) error {
	at := s.positions[stream]
	if offset <= at.checked+minEpochGap {
		return nil
	}
	info, err := s.leaderStream(ctx, stream)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("look up the epochs of %s: %w", stream, err)
	}
	err = s.adopt(stream, &at, logstream.Epochs(&info.CachedInfo().Config))
	s.positions[stream] = at
	return err
}
