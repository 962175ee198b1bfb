package mirror

import (
	"context"
	"errors"
	"fmt"

	"geomq/geo"
	"geomq/geo/entry"
)

// errReadTimeout indicates that an entry that should exist did not arrive: it is missing, or the broker is slow.
var errReadTimeout = fmt.Errorf("nothing arrived within %s", inspectTimeout)

// scan reads a log's blocks sequentially to compute their digests. It is not safe for concurrent use.
type scan struct {
	held   HeldLog
	reader Reader
	batch  []entry.Entry  // read but not yet consumed
	next   geo.Offset     // all earlier offsets have been consumed
	sums   []entry.Digest // scratch
}

// sequentialReader keeps a scan from filling the broker's cache.
type sequentialReader struct{ ChunkReader }

func (r sequentialReader) Next(ctx context.Context) ([]entry.Entry, error) {
	entries, _, err := r.NextChunks(ctx, false)
	return entries, err
}

func openScan(ctx context.Context, held HeldLog, from geo.Offset) (*scan, error) {
	s := &scan{held: held}
	return s, s.reopen(ctx, from)
}

// reopen restarts reading at from.
func (s *scan) reopen(ctx context.Context, from geo.Offset) error {
	s.close()
	reader, err := s.held.Read(ctx, from)
	if err != nil {
		return fmt.Errorf("read from %d: %w", from, err)
	}
	if chunked, ok := reader.(ChunkReader); ok {
		reader = sequentialReader{chunked}
	}
	s.reader = reader
	s.batch = nil
	s.next = from
	return nil
}

func (s *scan) close() {
	if s.reader != nil {
		s.reader.Close()
		s.reader = nil
	}
	s.batch = nil // it would keep the reader's buffer alive
	s.sums = nil
}

// fill computes the digests of d's block up to offset due, which must be in the log, and returns the size of the
// entries. It returns early with errReadTimeout, or if the block has no more entries.
func (s *scan) fill(ctx context.Context, d *BlockDigests, due geo.Offset) (bytes int, err error) {
	r := d.block.Range()
	for s.next <= due {
		e, err := s.peek(ctx)
		if err != nil {
			return bytes, err
		}
		if e.Offset > r.Last {
			s.next = r.Last + 1
			return bytes, nil
		}
		piece := s.consume(due)
		s.sums = entry.AppendDigests(s.sums[:0], piece)
		for i := range piece {
			if piece[i].Offset >= r.First {
				d.Set(piece[i].Offset, s.sums[i])
				bytes += piece[i].Size()
			}
		}
	}
	return bytes, nil
}

// consume returns the first entry of the batch, and those that follow it up to offset last.
func (s *scan) consume(last geo.Offset) []entry.Entry {
	n := 1
	for n < len(s.batch) && s.batch[n].Offset <= last {
		n++
	}
	piece := s.batch[:n]
	s.batch = s.batch[n:]
	s.next = piece[n-1].Offset + 1
	return piece
}

// peek returns the next entry without consuming it.
func (s *scan) peek(ctx context.Context) (*entry.Entry, error) {
	for len(s.batch) == 0 {
		batch, err := nextWithTimeout(ctx, s.reader)
		if err != nil && ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
			return nil, errReadTimeout
		}
		if err != nil {
			return nil, fmt.Errorf("read at %d: %w", s.next, err)
		}
		s.batch = batch
	}
	return &s.batch[0], nil
}

// nextWithTimeout is reader.Next for entries that should already exist.
func nextWithTimeout(ctx context.Context, reader Reader) ([]entry.Entry, error) {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	return reader.Next(ctx)
}
