package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"

	"geomq/geo/entry"
	"geomq/internal/node/operations/export"
	"geomq/internal/tool/backup/store"
)

// SegmentError reports a segment that cannot be read.
type SegmentError struct {
	Stream  string
	Segment Segment
	Err     error
}

func (e *SegmentError) Error() string {
	return fmt.Sprintf("messages %d to %d of stream %s (%s): %v", e.Segment.First, e.Segment.Last, e.Stream, e.Segment.Object, e.Err)
}

// Unwrap returns the underlying error.
func (e *SegmentError) Unwrap() error { return e.Err }

// Messages iterates over the messages that a stream had when it was backed up. Each entry is valid until the next
// iteration. An error ends the sequence. A corrupt segment yields a *SegmentError, possibly after some of its messages.
func Messages(ctx context.Context, from store.Store, s *Stream) iter.Seq2[*entry.Entry, error] {
	return func(yield func(*entry.Entry, error) bool) {
		left := s.Gaps
		for _, segment := range s.Segments {
			err := readSegment(ctx, from, segment, func(e *entry.Entry) bool {
				for len(left) > 0 && left[0].Last < e.Offset {
					left = left[1:]
				}
				inGap := len(left) > 0 && left[0].Contains(e.Offset)
				if !s.Range().Contains(e.Offset) || inGap {
					return true
				}
				return yield(e, nil)
			})
			if errors.Is(err, errStopped) {
				return
			}
			if err != nil {
				yield(nil, &SegmentError{Stream: s.String(), Segment: segment, Err: err})
				return
			}
		}
	}
}

var errStopped = errors.New("iteration stopped")

// readSegment calls each for every message in a segment, and then verifies the checksum.
func readSegment(ctx context.Context, from store.Store, segment Segment, each func(*entry.Entry) bool) error {
	object, err := from.Get(ctx, segment.Object)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: it is missing", ErrDamaged)
	}
	if err != nil {
		return err
	}
	defer object.Close()
	sum, count := sha256.New(), uint64(0)
	for messages, err := range export.ReadFrames(io.TeeReader(object, sum)) {
		if errors.Is(err, export.ErrDamaged) {
			return fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		if err != nil {
			return err
		}
		count += uint64(len(messages))
		for i := range messages {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if !each(&messages[i]) {
				return errStopped
			}
		}
	}
	if hex.EncodeToString(sum.Sum(nil)) != segment.Sum || count != segment.Messages {
		return fmt.Errorf("%w: the object does not match its checksum", ErrDamaged)
	}
	return nil
}
