package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
)

// inspectTimeout limits a query for a log's state.
const inspectTimeout = 2 * time.Second

// Sources serves the sinks of other regions. It keeps no state between sessions and is safe for concurrent use.
type Sources struct {
	Region geo.Region
	Holder Holder
	// MaxEntry is the largest entry that this region's producers may write, in bytes. If it is 0, the sinks' brokers
	// reject oversized entries themselves.
	MaxEntry int64
	// Ready reports whether a local log may be served. An origin is not ready until it has recovered its log. If Ready
	// is nil, all logs are ready.
	Ready func(geo.CommitLog) bool
	// Denies returns the reason why a region, or one of its nodes, may not replicate a log, with advice, or "" if it
	// may. If Denies is nil, all may.
	Denies func(log geo.CommitLog, to geo.Region) string
	// Reconfigured, if not nil, returns a channel that is closed when the results of Denies and Watches may have changed.
	Reconfigured func() <-chan struct{}
	// Strange authenticates the peer. It returns the reason why conn cannot belong to the region that it claims, or ""
	// if it may. If Strange is nil, every claim is accepted.
	Strange func(conn Conn, to geo.Region) string
	// Heard, if not nil, returns the last heartbeat of a log's origin, or nil if there is none. recovering is Query.Recovering.
	Heard func(ctx context.Context, log geo.CommitLog, recovering bool) *geo.LastHeartbeat
	// Ended, if not nil, returns the latest known sample of the origin's last offset and its time.
	Ended func(context.Context, geo.CommitLog) (last geo.Offset, at time.Time, ok bool)
	// Purged, if not nil, reports whether entries of a log were deleted without its origin, which has yet to apply that.
	Purged func(context.Context, geo.CommitLog) bool
	// Flushed reports whether a local log's entries are synced to disk. If it is nil, they are assumed not to be.
	Flushed func(geo.CommitLog) bool
	// Progress, if not nil, receives the position of each replica whenever its sink reports it, which is at least once per
	// heartbeat unless the link rests. It must not block.
	Progress func(Progress)
	// Watches, if not nil, reports whether Progress needs each heartbeat of a log's links, which then never rest.
	Watches func(geo.CommitLog) bool
	Log     *slog.Logger

	sessions    sync.Map // *sourceSession by sessionKey
	activeLinks atomic.Int64
}

// Progress is the position of a replica, as its sink has reported it to a source.
type Progress struct {
	Log    geo.CommitLog
	Region geo.Region
	// Last is the replica's last offset.
	Last geo.Offset
	// Opening is set for the first report of a session.
	Opening bool
	// Flushed reports whether the replica's entries are synced to disk.
	Flushed bool
	// Relays is the number of regions through which the position has come. Such a position is always Opening, because a relay
	// may drop the first report of a session.
	Relays uint8
}

func (s *Sources) ready(log geo.CommitLog) bool { return s.Ready == nil || s.Ready(log) }

// Serve runs one session over conn, whose first message was hello, and closes conn when it ends. The reason is sent to
// the sink and logged.
func (s *Sources) Serve(ctx context.Context, conn Conn, hello []byte) {
	defer conn.Close()
	first, err := Decode(hello)
	h, ok := first.(*Hello)
	if err != nil || !ok {
		s.Log.Warn("refused to open a link: its first message is not a hello", "cause", CauseDamaged, "error", err)
		return
	}
	session := &sourceSession{machine: NewSource(), conn: conn, sources: s, log: s.Log.With("log", h.Log, "to", h.To)}
	session.packing.prompt = h.Prompt || !h.Chunks // only a sink that takes chunks says so
	session.packing.activeLinks = &s.activeLinks
	session.packing.chunks.linger = func() bool { return !h.Prompt && session.packing.sendsChunks() }
	defer session.wait()
	s.sessions.Store(sessionKey{h.Log, h.To}, session)
	defer s.sessions.CompareAndDelete(sessionKey{h.Log, h.To}, session)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if s.Strange != nil {
		if why := s.Strange(conn, h.To); why != "" {
			session.run(ctx, Opened{Hello: h, Held: Held{Region: s.Region, Denied: why}})
			return
		}
	}
	if s.Reconfigured != nil {
		session.reconfigured = s.Reconfigured()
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

// held returns the local state of the log, including the digest by which sink and source check that they have not
// diverged.
func (s *Sources) held(ctx context.Context, h *Hello, session *sourceSession) (Held, error) {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	held := Held{Region: s.Region, MaxEntry: s.MaxEntry}
	id, err := geo.ParseCommitLog(h.Log)
	if err != nil {
		return held, nil // an invalid name is treated as an unknown log
	}
	if s.Denies != nil { // checked even if the log does not exist, so that the sink does not wait for it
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
		return held, errors.New("it is still being recovered there")
	}
	session.held = log
	session.proof = ProveConfig{Log: id, At: s.Region, Held: log, Gaps: h.Gaps}
	if held.Extent, err = log.Extent(ctx); err != nil {
		return held, err
	}
	held.Exists = true
	known := holes{compacted: id.Compacted(), skipped: held.Extent.Epochs.Skipped()}
	if err := known.addProvisional(ctx, log); err != nil {
		return held, err
	}
	err = eachDeletion(ctx, log, 0, func(d *geo.Deletion) {
		known.add(d)
		held.LastDeletion = d.Number
		if d.Number == h.Deletions {
			held.DeletionSum = deletionSum(d)
		}
		if d.Number > h.Deletions && len(held.Deletions) < deletionPageSize {
			held.Deletions = append(held.Deletions, *d)
		}
	})
	held.Deleted = known.deleted
	if before := h.From - 1; err == nil && h.Last != nil && held.Extent.Range().Contains(before) {
		held.Digest, err = known.digestAt(ctx, log, before)
	}
	if id.Control() && held.Digest != nil && *held.Digest != *h.Last {
		var same bool
		if same, err = isSameRecord(ctx, log, h.From-1, *h.Last); same {
			held.Digest = h.Last
		}
	}
	if epochs := held.Extent.Epochs; err == nil && h.From > 0 && len(epochs) > len(h.Epochs) {
		end := epochs[len(h.Epochs)].PrevEnd
		if end < h.From-1 && held.Extent.Range().Contains(end) {
			held.epochEnd, err = known.digestAt(ctx, log, end)
		}
	}
	return held, err
}

// isSameRecord reports whether digest belongs to another form of the control record at offset. Earlier releases could
// read a record without decoding its stored form, and replicate it like that. Its body is the same in every form.
func isSameRecord(ctx context.Context, log HeldLog, offset geo.Offset, digest entry.Digest) (bool, error) {
	record, err := entryAt(ctx, log, offset)
	if record == nil {
		return false, err
	}
	var forms []entry.Entry
	for _, store := range []func([]byte) (subject, header, body []byte){record.Stored, record.Expecting} {
		subject, header, body := store(nil)
		forms = append(forms, entry.Entry{Offset: offset, Time: record.Kept, Subject: subject, Header: header, Body: body})
	}
	if decoded, err := entry.FromStored(offset, record.Subject, record.Header, record.Body); err == nil {
		forms = append(forms, decoded)
	}
	var h entry.Hasher
	return slices.ContainsFunc(forms, func(e entry.Entry) bool { return h.Entry(&e) == digest }), nil
}

// digestAt returns the digest of the entry at offset, or nil if there is none. It fails if there is no entry at or
// after offset.
func digestAt(ctx context.Context, log HeldLog, offset geo.Offset) (*entry.Digest, error) {
	e, err := entryAt(ctx, log, offset)
	if e == nil {
		return nil, err
	}
	var h entry.Hasher
	digest := h.Entry(e)
	return &digest, nil
}

// entryAt is like digestAt, but returns a copy of the entry.
func entryAt(ctx context.Context, log HeldLog, offset geo.Offset) (*entry.Entry, error) {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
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
	e := entries[0].Clone()
	return &e, nil
}
