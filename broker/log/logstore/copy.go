package logstore

import (
	"context"
	"errors"
	"sync"

	"geomq/broker/log/part"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/geo/entry"
)

// Copy is this broker's copy of a part, whether or not it is the leader's. It is valid until the Store stops, and is not safe for
// concurrent use.
type Copy struct {
	ID           geo.CommitLog
	store        *Store
	reader       part.Store
	entries, ids shard.Files
}

// Copy returns this broker's copy of a part, or part.ErrNoCopy.
func (s *Store) Copy(id geo.CommitLog) (*Copy, error) {
	e := s.engine.Load()
	if e == nil {
		return nil, part.ErrNoCopy
	}
	c := &Copy{ID: id, store: s}
	var err error
	if c.reader, err = e.Open(id); err != nil {
		return nil, err
	}
	if c.entries, c.ids, err = e.Files(id); err != nil {
		return nil, err
	}
	return c, nil
}

// Copies lists the parts of which this broker has a copy, including seals and journals.
func (s *Store) Copies() []geo.CommitLog {
	if e := s.engine.Load(); e != nil {
		return e.Parts()
	}
	return nil
}

// Range returns the offsets that retention has not removed.
func (c *Copy) Range() geo.Range { return c.reader.Extent().Range }

// Absent returns the number of offsets in Range without a readable entry. It is cheap.
func (c *Copy) Absent() uint64 { return c.reader.Extent().Absent }

// Damaged returns the offsets that are known to be damaged. Some of them may have had no entry. It is cheap.
func (c *Copy) Damaged() geo.Ranges { return c.entries.Damaged() }

// Missing returns the holes and the known damage. It omits a hole at the front, which is about to be trimmed.
func (c *Copy) Missing() (geo.Ranges, error) {
	first := c.Range().First
	missing, err := c.reader.Holes()
	if err != nil || len(missing) == 0 || missing[0].First > first {
		return missing, err
	}
	if damaged := c.Damaged().Intersect(missing[0]); len(damaged) > 0 {
		missing[0].First = damaged[0].First
		return missing, nil
	}
	return missing[1:], nil
}

// Verify reads some offsets from the disk, and updates Damaged.
func (c *Copy) Verify(ctx context.Context, r geo.Range) error {
	return verify(ctx, c.entries, r, unlimited{})
}

// VerifySome is like Verify for the beginning of r, and returns the rest.
func (c *Copy) VerifySome(r geo.Range) (rest geo.Range, err error) {
	rest, _, err = c.entries.Verify(r)
	return rest, err
}

// RateLimiter limits how fast files are read.
type RateLimiter interface {
	// Read calls read, which returns the number of bytes that it has read.
	Read(ctx context.Context, read func() int) error
}

type unlimited struct{}

func (unlimited) Read(ctx context.Context, read func() int) error {
	read()
	return context.Cause(ctx)
}

// Scrub is like Verify for the whole copy, with its message IDs.
func (c *Copy) Scrub(ctx context.Context, limiter RateLimiter) error {
	stored := geo.Range{First: 1, Last: c.Range().Last}
	return errors.Join(verify(ctx, c.entries, stored, limiter), verify(ctx, c.ids, stored, limiter))
}

func verify(ctx context.Context, files shard.Files, rest geo.Range, limiter RateLimiter) error {
	for rest.Len() > 0 {
		var failure error
		err := limiter.Read(ctx, func() (bytes int) {
			rest, bytes, failure = files.Verify(rest)
			return bytes
		})
		if err := errors.Join(err, failure); err != nil {
			return err
		}
	}
	return nil
}

// Read yields the readable entries in r until yield returns false. An entry is valid only during that call.
func (c *Copy) Read(r geo.Range, yield func(*entry.Entry) bool) error {
	return passHoles(r, func(rest geo.Range) error { return c.reader.Read(rest, part.Canonical, yield) })
}

// passHoles repeats read after each hole, and after damage.
func passHoles(r geo.Range, read func(geo.Range) error) error {
	for r.Len() > 0 {
		err := read(r)
		hole, isHole := errors.AsType[*part.HoleError](err)
		if !isHole {
			return err
		}
		r.First = hole.Offsets.Last + 1
	}
	return nil
}

// Entry returns the entry at an offset, if it is readable.
func (c *Copy) Entry(offset geo.Offset) (found entry.Entry, ok bool) {
	_ = c.Read(geo.Range{First: offset, Last: offset}, func(e *entry.Entry) bool { // then it is not readable
		found = e.Clone()
		ok = true
		return false
	})
	return found, ok
}

// Search returns the offsets whose subjects match a topic, and the damaged ones, which may match too. It calls progress with the offset
// that it has reached, and stops if that returns an error.
func (c *Copy) Search(topic geo.Topic, progress func(geo.Offset) error) (found, damaged geo.Ranges, err error) {
	match := func(offset geo.Offset, subject string) bool {
		switch n := len(found); {
		case !topic.Matches(subject):
		case n > 0 && found[n-1].Last+1 == offset:
			found[n-1].Last = offset
		default:
			found = append(found, geo.Range{First: offset, Last: offset})
		}
		return true
	}
	for rest := c.Range(); rest.Len() > 0; {
		span := c.reader.NextSpan(geo.Topics{topic}, rest)
		if span.Len() == 0 {
			break
		}
		if err := passHoles(span, func(r geo.Range) error { return c.reader.Subjects(r, match) }); err != nil {
			return nil, nil, err
		}
		if err := progress(span.Last); err != nil {
			return nil, nil, err
		}
		rest.First = span.Last + 1
	}
	return found, c.Damaged(), nil
}

// findings has what was noticed about the copies since it was last taken. The zero value is empty.
type findings struct {
	mu       sync.Mutex
	suspect  map[geo.CommitLog]bool
	repaired map[geo.CommitLog]geo.Ranges
}

// Suspect notes for TakeSuspect that a reader waits at a hole of a log. The engine records damage by itself.
func (s *Store) Suspect(id geo.CommitLog) {
	f := &s.findings
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.suspect == nil {
		f.suspect = map[geo.CommitLog]bool{}
	}
	f.suspect[id] = true
}

// TakeSuspect reports whether Store.Suspect was called since the last call.
func (c *Copy) TakeSuspect() bool {
	f := &c.store.findings
	f.mu.Lock()
	defer f.mu.Unlock()
	defer delete(f.suspect, c.ID)
	return f.suspect[c.ID]
}

func (f *findings) addRepaired(id geo.CommitLog, offsets geo.Ranges) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.repaired == nil {
		f.repaired = map[geo.CommitLog]geo.Ranges{}
	}
	f.repaired[id] = geo.Union(f.repaired[id], offsets)
}

// TakeRepaired returns the offsets that the engine has repaired from other brokers since the last call.
func (c *Copy) TakeRepaired() geo.Ranges {
	f := &c.store.findings
	f.mu.Lock()
	defer f.mu.Unlock()
	defer delete(f.repaired, c.ID)
	return f.repaired[c.ID]
}
