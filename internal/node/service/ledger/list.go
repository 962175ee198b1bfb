package ledger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/geo"
)

// Filter selects records. The zero Filter selects all.
type Filter struct {
	// Log selects one log's entries, if set.
	Log geo.CommitLog
	// Pending excludes republished entries.
	Pending bool
	// After starts after the record with this ID, in write order.
	After string
	// Limit is the maximum that List returns. The default is DefaultLimit.
	Limit int
}

// DefaultLimit is the default of Filter.Limit.
const DefaultLimit = 100

func (f *Filter) matches(r *Record) bool {
	return (f.Log == geo.CommitLog{} || f.Log == r.Log) && !(f.Pending && r.Republished())
}

// List returns the matching records in write order. It holds them in memory, so use Each for many. The error wraps
// ErrUnknown if After does not exist.
func (l *Ledger) List(ctx context.Context, f Filter) ([]Record, error) {
	if f.Limit <= 0 {
		f.Limit = DefaultLimit
	}
	var list []Record
	err := l.Each(ctx, f, func(r Record) error {
		if list = append(list, r); len(list) == f.Limit {
			return errEnough
		}
		return nil
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return list, err
}

var errEnough = errors.New("enough")

// Each calls each for the matching records in write order, ignoring Filter.Limit. It returns an error from each
// unchanged. Corrupt records are skipped, and the first is reported as ErrRecord at the end. It reads the ledger twice.
func (l *Ledger) Each(ctx context.Context, f Filter, each func(Record) error) error {
	var stopped error
	err := l.each(ctx, f, func(r Record) error {
		stopped = each(r)
		return stopped
	})
	if stopped != nil || err == nil {
		return stopped
	}
	return fmt.Errorf("read the ledger: %w", err)
}

func (l *Ledger) each(ctx context.Context, f Filter, each func(Record) error) error {
	from, err := l.seqAfter(ctx, f.After)
	if err != nil {
		return err
	}
	marks, corrupt, err := l.marks(ctx, from)
	if err != nil {
		return err
	}
	err = l.store.Each(ctx, from, func(stored Stored) error {
		if isMark(stored.Key) {
			return nil
		}
		r, err := record(stored)
		if err != nil {
			corrupt = cmp.Or(corrupt, err)
			return nil
		}
		m := marks[r.ID]
		r.RepublishedAt, r.RepublishedAs = m.at, m.as
		if !f.matches(&r) {
			return nil
		}
		return each(r)
	})
	return cmp.Or(err, corrupt)
}

// seqAfter returns the sequence that follows a record.
func (l *Ledger) seqAfter(ctx context.Context, id string) (uint64, error) {
	if id == "" {
		return 1, nil
	}
	stored, found, err := l.store.RecordOf(ctx, id)
	if err == nil && !found {
		err = fmt.Errorf("%w: %.100q", ErrUnknown, id)
	}
	return stored.Seq + 1, err
}

// marks collects the republication marks. A mark is always written after its record.
func (l *Ledger) marks(ctx context.Context, from uint64) (marks map[string]mark, corrupt, err error) {
	marks = map[string]mark{}
	err = l.store.Each(ctx, from, func(stored Stored) error {
		id, is := strings.CutSuffix(stored.Key, markSuffix)
		if !is {
			return nil
		}
		m, err := decodeMark(stored.Data)
		if err != nil {
			corrupt = cmp.Or(corrupt, fmt.Errorf("mark %d: %w", stored.Seq, err))
			return nil
		}
		marks[id] = m
		return nil
	})
	return marks, corrupt, err
}

// Sum summarizes the ledger's entries of one log.
type Sum struct {
	Log geo.CommitLog
	// Entries is the total count and Republished the number that were republished.
	Entries, Republished uint64
	// First and Last are the lowest and the highest offset.
	First, Last geo.Offset
	// Epochs are the epochs' numbers, ascending.
	Epochs []uint64
	// Bytes is the size of subjects, headers and bodies.
	Bytes uint64
	// Newest is when the last of them was removed from the log.
	Newest time.Time
}

// Summary returns a Sum for each log in the ledger, sorted by name. If a record is corrupt, it returns the readable
// part and ErrRecord.
func (l *Ledger) Summary(ctx context.Context) ([]Sum, error) {
	sums := map[geo.CommitLog]*Sum{}
	err := l.Each(ctx, Filter{}, func(r Record) error {
		s := sums[r.Log]
		if s == nil {
			s = &Sum{Log: r.Log, First: r.Entry.Offset}
			sums[r.Log] = s
		}
		s.add(&r)
		return nil
	})
	var list []Sum
	for _, s := range sums {
		list = append(list, *s)
	}
	slices.SortFunc(list, func(a, b Sum) int { return cmp.Compare(a.Log.Stream(), b.Log.Stream()) })
	return list, err
}

func (s *Sum) add(r *Record) {
	s.Entries++
	if r.Republished() {
		s.Republished++
	}
	e := &r.Entry
	s.First, s.Last = min(s.First, e.Offset), max(s.Last, e.Offset)
	if at, has := slices.BinarySearch(s.Epochs, r.Epoch); !has {
		s.Epochs = slices.Insert(s.Epochs, at, r.Epoch)
	}
	s.Bytes += uint64(len(e.Subject) + len(e.Header) + len(e.Body))
	if r.At.After(s.Newest) {
		s.Newest = r.At
	}
}
