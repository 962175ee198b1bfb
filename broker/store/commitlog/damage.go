package commitlog

import (
	"errors"
	"syscall"

	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/geo/chunk"
)

// Damaged returns the offsets of the extent that have been found damaged, and are not deleted.
func (l *Log) Damaged() geo.Ranges {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.visibleDamage()
}

// visibleDamage requires mu.
func (l *Log) visibleDamage() (visible geo.Ranges) {
	for _, r := range l.damaged {
		visible = append(visible, l.hidden.intersect(r).Without(r)...)
	}
	return visible
}

// isDamage reports whether a read has failed because of the stored bytes, and not because a resource is exhausted.
func isDamage(err error) bool { return errors.Is(err, chunk.ErrCorrupt) || isMediumError(err) }

// isMediumError reports whether the disk or the file system could not return the stored bytes.
func isMediumError(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EBADMSG)
}

// recordDamage records that some offsets of a segment could not be read. It returns an error instead if the failure may have
// another cause: the files of a retired segment are removed, and those of a closed log belong to its successor.
func (l *Log) recordDamage(s *segment, r geo.Range, cause error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkCurrent(s); err != nil {
		return err
	}
	s.unreadable = s.unreadable || isMediumError(cause)
	r.First = max(r.First, l.first)
	if !l.damaged.Covers(r) {
		l.damaged = l.damaged.Add(r)
		l.invalidate(r)
	}
	return nil
}

// clearDamage records that some offsets of a segment have been read after all.
func (l *Log) clearDamage(s *segment, r geo.Range) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.retired || !overlaps(l.damaged, r) {
		return
	}
	l.damaged = geo.Minus(l.damaged, geo.Ranges{r})
	s.unreadable = s.unreadable && overlaps(l.damaged, s.Covers)
	l.invalidate(r)
}

// invalidate outdates everything that is derived from the readable entries in r. It requires mu.
func (l *Log) invalidate(r geo.Range) {
	for _, s := range l.segmentsIn(r) {
		s.stale = true
	}
	l.stale = true
	l.oldest = stamp{}
	l.newest = stamp{}
	l.generation++
	l.revision.Add(1)
}

// checkCurrent returns an error if a segment no longer belongs to an open log. It requires mu.
func (l *Log) checkCurrent(s *segment) error {
	switch {
	case l.closed.Load():
		return part.ErrClosed
	case s.retired:
		return errRetry
	}
	return nil
}

// Holes returns the holes in r, and apart from them the damage that is known. An offset is never reported as a hole because it
// could not be read, whatever happens to the log meanwhile.
func (l *Log) Holes(r geo.Range) (holes, damaged geo.Ranges, err error) {
	w := walk{log: l}
	w.skip = func(v *view) bool { return v.counted && uint64(v.live.Entries) == v.Len() }
	err = w.run(r, func(v *view) bool {
		damaged = append(damaged, v.lost()...)
		holes = append(holes, geo.Minus(geo.Minus(geo.Ranges{v.Range}, v.present()), v.lost())...)
		return true
	})
	return geo.Union(holes), geo.Union(damaged), l.wrap("read", err)
}
