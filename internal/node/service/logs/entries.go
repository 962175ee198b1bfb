package logs

import (
	"context"
	"errors"
	"iter"
	"time"

	"geomq/broker/log/logreader"
	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/geo/entry"
)

const (
	// readTimeout limits the wait for entries that exist.
	readTimeout = 3 * time.Second
	// maxReadAttempts is how often a stalled read is attempted.
	maxReadAttempts = 3
	// longScan is the number of offsets from which a scan would evict the chunks that consumers need from the cache.
	longScan = 4 * geo.BlockSize
)

var ErrStalled = errors.New("the log changed while it was being read, or its broker has stalled: read it again")

// Entries yields the entries of log in r. It does not wait for entries that have not been written yet. It passes
// damage, unless log is that of Stored.Checked.
func Entries(ctx context.Context, log Stored, r geo.Range) iter.Seq2[*entry.Entry, error] {
	return func(yield func(*entry.Entry, error) bool) {
		extent, err := log.Extent(ctx)
		if err != nil {
			yield(nil, err)
			return
		}
		r = r.Intersect(extent.Range())
		s := entryScan{log: log, next: r.First, last: r.Last, yield: yield}
		for attempt := 1; s.next <= s.last; attempt++ {
			from := s.next
			err := s.read(ctx)
			if s.next > from {
				attempt = 1 // only consecutive stalls count
			}
			if attempt < maxReadAttempts && errors.Is(err, ErrStalled) && ctx.Err() == nil {
				continue // a new Reader sees which entries remain
			}
			if err != nil {
				yield(nil, err)
			}
			return
		}
	}
}

// entryScan is the state of one call of Entries.
type entryScan struct {
	log        Stored
	next, last geo.Offset
	yield      func(*entry.Entry, error) bool
}

// read yields entries until the range ends or yield returns false.
func (s *entryScan) read(ctx context.Context) error {
	reader, err := s.log.OpenReader(ctx, s.next, s.log.Store.Window)
	if err != nil {
		return err
	}
	defer reader.Close()
	if s.last-s.next >= longScan {
		reader.BypassCache()
	}
	for s.next <= s.last {
		batch, err := nextStored(ctx, reader)
		if damage, is := errors.AsType[*part.DamageError](err); is && damage.Offset > s.last {
			return nil
		}
		if err != nil || len(batch) == 0 {
			return err
		}
		for i := range batch {
			if batch[i].Offset > s.last || !s.yield(&batch[i], nil) {
				return nil
			}
			s.next = batch[i].Offset + 1
		}
	}
	return nil
}

// nextStored returns the next stored entries without waiting for new ones. It returns none if the log ends in holes or
// is empty.
func nextStored(ctx context.Context, reader *logreader.Reader) ([]entry.Entry, error) {
	// The entries that the broker announced may have been removed since.
	ctx, cancel := context.WithTimeoutCause(ctx, readTimeout, ErrStalled)
	defer cancel()
	return reader.NextStored(ctx)
}

// Present returns the offsets of r that have an entry.
func (s Stored) Present(ctx context.Context, r geo.Range) (geo.Ranges, error) {
	extent, err := s.Extent(ctx)
	if err != nil {
		return nil, err
	}
	if r = r.Intersect(extent.Range()); r.Len() == 0 {
		return nil, nil
	}
	missing, err := s.Missing(ctx, r)
	return missing.Without(r), err
}

// EachDigest calls each with every entry of log in r and its digest.
func EachDigest(ctx context.Context, log Stored, r geo.Range, each func(*entry.Entry, entry.Digest) error) error {
	var hasher entry.Hasher
	for e, err := range Entries(ctx, log, r) {
		if err != nil {
			return err
		}
		if err := each(e, hasher.Entry(e)); err != nil {
			return err
		}
	}
	return nil
}
