package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
)

// lookPatience bounds how long finding out where a log stands may take.
const lookPatience = 2 * time.Second

// Sources answers the sinks of other regions. It keeps nothing between
// sessions and is safe for concurrent use.
type Sources struct {
	Region geo.Region
	Holder Holder
	// MaxEntry is the largest entry that this region's producers may write, in
	// bytes; 0 leaves it to the sinks' brokers to refuse what is too large.
	MaxEntry int64
	// Ready tells whether a log that is here may be served; nil: it may. An
	// origin is not ready before it has opened its log.
	Ready func(geo.CommitLog) bool
	// Denies says why a region, or the node of one, gets no entries of a log, and what to
	// do; nothing where it does. Without the function everybody does.
	Denies func(log geo.CommitLog, to geo.Region) string
	// Strange says why who opened conn isn't of the region that it says to be of, nothing where it may be;
	// without the function everybody is believed.
	Strange func(conn Conn, to geo.Region) string
	// Heard is the last word of a log's origin, nil where none is known; without the
	// function none is told.
	Heard func(geo.CommitLog) *geo.LastWord
	// Ended is where the origin of a log ended at a moment, as far as that is known here;
	// without the function nobody is told.
	Ended func(context.Context, geo.CommitLog) (last geo.Offset, at time.Time, ok bool)
	// Flushed tells whether what is in a log here is on the disk; nil: it need not be.
	Flushed func(geo.CommitLog) bool
	Log     *slog.Logger

	sessions sync.Map // a *sourceSession by feeding
}

func (s *Sources) ready(log geo.CommitLog) bool { return s.Ready == nil || s.Ready(log) }

// Serve runs one session over conn, whose first message was hello, until it
// ends. It closes conn. What ended the session has been told to the sink and
// logged.
func (s *Sources) Serve(ctx context.Context, conn Conn, hello []byte) {
	defer conn.Close()
	first, err := Decode(hello)
	h, ok := first.(*Hello)
	if err != nil || !ok {
		s.Log.Warn("refused to open a link: its first message is no hello", "cause", CauseDamaged, "error", err)
		return
	}
	session := &sourceSession{machine: NewSource(), conn: conn, log: s.Log.With("log", h.Log, "to", h.To)}
	defer session.wait()
	s.sessions.Store(feeding{h.Log, h.To}, session)
	defer s.sessions.CompareAndDelete(feeding{h.Log, h.To}, session)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if s.Strange != nil {
		if why := s.Strange(conn, h.To); why != "" {
			session.run(ctx, Opened{Hello: h, Held: Held{Region: s.Region, Denied: why}})
			return
		}
	}
	held, err := s.held(ctx, h, session)
	if err != nil {
		held = Held{Region: s.Region, Problem: err.Error()}
	}
	if h.From == 0 && held.Extent.Entries > 0 {
		held.Extent = session.readFront(ctx, held.Extent)
	}
	session.run(ctx, Opened{Hello: h, Held: held})
}

// held finds what this region has of the log, and the entry by which sink and
// source make sure that they speak of the same one.
func (s *Sources) held(ctx context.Context, h *Hello, session *sourceSession) (Held, error) {
	ctx, cancel := context.WithTimeout(ctx, lookPatience)
	defer cancel()
	held := Held{Region: s.Region, MaxEntry: s.MaxEntry}
	id, err := geo.ParseCommitLog(h.Log)
	if err != nil {
		return held, nil // whatever that names, it is not here
	}
	if s.Denies != nil { // also where there is no such log: the sink need not wait for one
		if why := s.Denies(id, h.To); why != "" {
			return Held{Region: s.Region, Denied: why}, nil
		}
	}
	log, err := s.Holder.Held(ctx, id)
	if errors.Is(err, ErrNoLog) {
		return held, nil
	}
	if err != nil {
		return held, err
	}
	if !s.ready(id) {
		return held, errors.New("it is still being opened there")
	}
	session.held = log
	session.proof = ProveConfig{Log: id, At: s.Region, Held: log, Gaps: h.Gaps}
	if held.Extent, err = log.Extent(ctx); err != nil {
		return held, err
	}
	held.Exists = true
	known := holes{compacted: id.Compacted(), skipped: held.Extent.Epochs.Skipped()}
	err = eachDeletion(ctx, log, 0, func(d *geo.Deletion) {
		known.add(d)
		held.LastDeletion = d.Number
		if d.Number == h.Deletions {
			held.DeletionSum = deletionSum(d)
		}
		if d.Number > h.Deletions && len(held.Deletions) < deletionsAtOnce {
			held.Deletions = append(held.Deletions, *d)
		}
	})
	held.Deleted = known.deleted
	if before := h.From - 1; err == nil && h.Last != nil && held.Extent.Range().Contains(before) {
		held.Digest, err = known.digestAt(ctx, log, before)
	}
	return held, err
}

// digestAt is the digest of the entry at offset, nil if there is none. It fails
// where there is no entry at offset or behind it.
func digestAt(ctx context.Context, log HeldLog, offset geo.Offset) (*entry.Digest, error) {
	ctx, cancel := context.WithTimeout(ctx, lookPatience)
	defer cancel()
	reader, err := log.Read(ctx, offset)
	if err != nil {
		return nil, fmt.Errorf("read offset %d: %w", offset, err)
	}
	defer reader.Close()
	entries, err := reader.Next(ctx)
	if err != nil {
		return nil, fmt.Errorf("read offset %d: %w", offset, err)
	}
	if len(entries) == 0 || entries[0].Offset != offset {
		return nil, nil
	}
	var h entry.Hasher
	digest := h.Entry(&entries[0])
	return &digest, nil
}
