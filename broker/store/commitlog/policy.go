package commitlog

import (
	"math"

	"geomq/geo"
)

const (
	// minFragments is the number of small chunks from which merging them is worth a new file.
	minFragments = 16
	// bytesPerFragment is how much may be copied to merge one small chunk. Each wastes an eighth of that, in lost compression.
	bytesPerFragment = 4096
	// A segment is recompressed once one in bytesPerFastByte of its bytes is in a fast chunk.
	bytesPerFastByte = 8
)

// Rewrite does one rewrite that saves space or speeds up reads, and reports whether there was one to do. If erase is set, a single
// deleted or trimmed entry is reason enough. The old bytes are gone after the next Sync and Release.
func (l *Log) Rewrite(erase bool) (done bool, err error) {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if l.writer.failure != nil {
		return false, l.wrap("rewrite", l.writer.failure)
	}
	l.mu.Lock()
	stale := l.stale
	hidesInTail := l.first > l.written+1 || l.hidden.overlaps(geo.Range{First: l.written + 1, Last: math.MaxInt64})
	l.mu.Unlock()
	if erase && hidesInTail { // otherwise the next Sync would write these entries
		if err := l.flush(true); err != nil {
			return false, l.wrap("write", err)
		}
	}
	if erase { // Sync might append to a wholly trimmed segment before it removes those
		l.retire(l.replaceSegments(nil))
	}
	if stale {
		l.recount()
	}

	old, unindexed := l.chooseRewrite(erase)
	switch {
	case len(old) > 0:
		l.writer.rewritten = old[len(old)-1].Covers.Last
		err = l.rewrite(old, patch{})
		return err == nil, l.wrap("rewrite", err)
	case unindexed != nil:
		l.writeIndex(unindexed)
		return true, nil
	}
	return false, nil
}

// chooseRewrite returns the segments to rewrite, or else one that needs its derived files.
func (l *Log) chooseRewrite(erase bool) (old []*segment, unindexed *segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	start := len(l.segmentsIn(geo.Range{First: 0, Last: l.writer.rewritten}))
	for n := range l.segments {
		i := (start + n) % len(l.segments)
		s := l.segments[i]
		switch {
		case s.Covers.Last < l.first: // Sync removes it
			continue
		case erase && (s.Covers.First < l.first || l.hidden.overlaps(s.Covers)):
			return l.segments[i : i+1], nil
		case s.unreadable: // see rewriter.copy
			continue
		}
		small := l.smallSegments(i)
		if len(small) > 1 {
			return small, nil
		}
		isFragmented := s.fragments >= minFragments && s.fragments*bytesPerFragment >= s.size
		isFast := s.fastBytes*bytesPerFastByte >= s.size
		if isFragmented || (isFast && l.hasSpareCPU()) || l.isMostlyHidden(s) {
			return l.segments[i : i+1], nil
		}
	}
	if len(l.unindexed) > 0 {
		unindexed = l.unindexed[0]
	}
	return nil, unindexed
}

func (l *Log) hasSpareCPU() bool { return l.options.CPU == nil || l.options.CPU.IsSpare() }

// smallSegments returns the closed segments from number i on that together are at most half full.
func (l *Log) smallSegments(i int) []*segment {
	var size, chunks int64
	end := i
	for ; end < len(l.segments)-1; end++ {
		s := l.segments[end]
		size += s.size
		chunks += s.chunks
		if s.unreadable || size > l.options.segmentBytes()/2 || chunks > maxChunks/2 {
			break
		}
	}
	return l.segments[i:end]
}

// isMostlyHidden reports whether a rewrite would free at least as much as it copies, and at least a chunk.
func (l *Log) isMostlyHidden(s *segment) bool {
	dead := s.Bytes - s.live.Bytes
	switch {
	case s.stale, dead < s.live.Bytes, dead < int64(l.options.chunkBytes()):
		return false
	case s.Covers.First >= l.first:
		return true
	}
	// Retention will remove the whole segment. That is worth anticipating only if it dominates the log, or if deletions have
	// emptied the rest of it.
	deleted := l.hidden.intersect(s.Covers).Len()
	return dead >= l.live.Bytes || deleted > uint64(s.live.Entries)
}
