package client

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/internal/logstream"
	"geomq/internal/sys"
)

// recallBatch is the number of keys fetched per request.
const recallBatch = 5000

// isFirstCopy reports whether r is the first message read with its key. Messages outside of CommitLogs always are.
func (s *session) isFirstCopy(ctx context.Context, r *Received) (bool, error) {
	id, err := geo.ParseCommitLog(r.Stream)
	if err != nil {
		return true, nil
	}
	c := dedupe.Copy{Place: dedupe.Place{Log: id, Offset: r.Offset}, Key: r.MsgID, Stored: r.Time, Here: r.storedLocally}
	for {
		found := s.horizon.Classify(c)
		switch found.Verdict {
		case dedupe.Fresh:
			if found.Unsure && time.Since(s.lastCapacityWarning) > time.Minute {
				s.lastCapacityWarning = time.Now()
				s.cfg.Logger.Warn("too many recent keys for the deduplication cache; a duplicate may be delivered", "log", r.Stream, "offset", r.Offset)
			}
			return true, nil
		case dedupe.Forgotten:
		default:
			return false, nil
		}
		for _, stretch := range found.Read {
			read := s.keys
			if found.Sample {
				read = s.sample
			}
			if err := read(ctx, stretch, s.horizon.Recall); err != nil {
				return false, err
			}
		}
		s.horizon.Recalled()
	}
}

// fill rereads the keys of ranges that a Cursor covers but has no time index for.
func (s *session) fill(ctx context.Context) error {
	for id, trail := range s.unread {
		end := s.positions[id.Stream()].read
		stretch := dedupe.Span{Log: id, Range: geo.Range{First: trail.End() + 1, Last: end}}
		if err := s.keys(ctx, stretch, func(c dedupe.Copy) { trail.Extend(c) }); err != nil {
			return err
		}
		trail.Pass(end)
		s.horizon.Resume(id, trail)
		delete(s.unread, id)
	}
	return nil
}

// keys calls each for every remaining entry of a range. It waits until the region has replicated the range.
func (s *session) keys(ctx context.Context, stretch dedupe.Span, each func(dedupe.Copy)) error {
	info, err := s.awaitEnd(ctx, stretch)
	if err != nil {
		return err
	}
	return s.scan(ctx, info, stretch, each)
}

// sample is like keys but does not wait, because the region may never receive entries that were read elsewhere.
func (s *session) sample(ctx context.Context, stretch dedupe.Span, each func(dedupe.Copy)) error {
	stream, err := s.js.Stream(ctx, stretch.Log.Stream())
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return s.scan(ctx, stream.CachedInfo(), stretch, each)
}

func (s *session) scan(ctx context.Context, info *jetstream.StreamInfo, stretch dedupe.Span, each func(dedupe.Copy)) error {
	forms := logstream.FormOf(s.js, info)
	cfg := logstream.ReadConfig{Stream: stretch.Log.Stream(), Start: stretch.First, Until: stretch.Last, HeadersOnly: true, Batch: recallBatch}
	return logstream.Read(ctx, s.js, cfg, func(m logstream.Message) error {
		key, stored, err := forms.Key(ctx, m)
		if err == nil {
			each(dedupe.Copy{Place: dedupe.Place{Log: stretch.Log, Offset: m.Offset}, Key: key, Stored: stored, Here: m.Stored})
		}
		return err
	})
}

// awaitEnd blocks until the region has the whole range.
func (s *session) awaitEnd(ctx context.Context, stretch dedupe.Span) (*jetstream.StreamInfo, error) {
	for logged := false; ; logged = true {
		stream, err := s.js.Stream(ctx, stretch.Log.Stream())
		if err != nil && !errors.Is(err, jetstream.ErrStreamNotFound) {
			return nil, err
		}
		if err == nil && stream.CachedInfo().State.LastSeq >= uint64(stretch.Last) {
			return stream.CachedInfo(), nil
		}
		if !logged {
			s.cfg.Logger.Warn("waiting for the region to replicate messages that were already read elsewhere", "log", stretch.Log.Stream(), "offset", stretch.Last)
		}
		if !sys.Sleep(ctx, reconnectDelay) {
			return nil, ctx.Err()
		}
	}
}
