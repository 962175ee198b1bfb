package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"geomq/broker/log/snapshot"
	"geomq/broker/upgrade/patches"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/node/messaging/view"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/logs"
	"geomq/internal/tool/backup/store"
)

// finding is the result of searching one segment.
type finding struct {
	hits []hit
	// problem says why the segment may have further messages of the selection.
	problem error
	// relatives is the number of those that the search has known.
	relatives int
}

// hit is a message of a segment that must be erased, or a patch with such a message.
type hit struct {
	offset geo.Offset
	// at and digest are those of the entry in its log. For a view, at is the entry's source, and merged its header view.Header.
	at     position
	digest entry.Digest
	merged string
}

func (f *finding) offsets() geo.Ranges {
	var offsets []geo.Offset
	for i := range f.hits {
		offsets = append(offsets, f.hits[i].offset)
	}
	return geo.RangesOf(slices.Compact(offsets))
}

// partOf returns the log or view that a stream has.
func partOf(s *Stream) (geo.CommitLog, bool) {
	if id, isLog := s.Log(); isLog {
		return id, true
	}
	return s.View()
}

func isLedger(s *Stream) bool  { return s.Role == saved.Journal && s.Name == logs.LedgerStream }
func isPatches(s *Stream) bool { return s.Role == saved.Journal && s.Name == patches.Stream }

// searcher searches segments for the messages of a selection. Backups share segments, so it keeps the findings.
type searcher struct {
	matcher
	from       store.Store
	findings   map[string]*finding // by object
	onProgress func(Progress)
	progress   Progress
}

// searchAll brings the findings for all segments of some backups up to date.
func (s *searcher) searchAll(ctx context.Context, all []*Index) error {
	for _, x := range all {
		for _, erasure := range x.Erasures {
			if erasure.Selection != s.key() {
				continue
			}
			for _, r := range erasure.Relatives {
				s.addRelative(r)
			}
		}
	}
	for known := -1; known < len(s.relatives); { // a new relative may be in a segment that has been searched
		known = len(s.relatives)
		for _, x := range all {
			for stream, segment := range x.segments() {
				if !s.needsSearch(stream, segment) {
					continue
				}
				if err := s.search(ctx, stream, segment); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (s *searcher) needsSearch(stream *Stream, segment Segment) bool {
	id, isPart := partOf(stream)
	isJournal := isLedger(stream) || isPatches(stream)
	if !isJournal && (!isPart || !s.concerns(id)) {
		return false
	}
	hasAnyPosition := isJournal || hasCopies(id)
	unsearched := s.relatives
	if known := s.findings[segment.Object]; known != nil {
		unsearched = unsearched[known.relatives:]
	} else if hasAnyPosition || s.maySelect(id, segment.covers()) {
		return true
	}
	return slices.ContainsFunc(unsearched, func(r Relative) bool {
		return hasAnyPosition || (r.Part == stream.Name && segment.covers().Contains(r.Offset))
	})
}

func (s *searcher) maySelect(id geo.CommitLog, offsets geo.Range) bool {
	return s.includes(id) && (s.Subject != "" || len(s.Offsets.Intersect(offsets)) > 0)
}

// search reads a whole segment, including the messages that its stream has since deleted.
func (s *searcher) search(ctx context.Context, stream *Stream, segment Segment) error {
	f := &finding{relatives: len(s.relatives)}
	examine, err := s.examiner(stream, f)
	if err != nil {
		return err
	}
	s.progress.Stream = stream.String()
	err = readSegment(ctx, s.from, segment, func(m *entry.Entry) bool {
		examine(m)
		s.progress.Messages++
		s.progress.Bytes += size(m)
		if s.onProgress != nil && s.progress.Messages%1024 == 0 {
			s.onProgress(s.progress)
		}
		return true
	})
	switch {
	case errors.Is(err, ErrDamaged), errors.Is(err, store.ErrArchived):
		f.hits = nil // it cannot be rewritten
		f.problem = err
	case err != nil:
		return &SegmentError{Stream: stream.String(), Segment: segment, Err: err}
	}
	s.findings[segment.Object] = f
	return nil
}

// examiner returns the function that adds a message of a stream to a finding.
func (s *searcher) examiner(stream *Stream, f *finding) (func(*entry.Entry), error) {
	switch {
	case isLedger(stream):
		return func(m *entry.Entry) { s.examineRecord(m, f) }, nil
	case isPatches(stream):
		return func(m *entry.Entry) { s.examinePatch(m, f) }, nil
	}
	id, _ := partOf(stream)
	form, err := snapshot.FormOf(stream.Stream)
	var hasher entry.Hasher
	return func(m *entry.Entry) {
		e, isEntry, invalid := form.Entry(m)
		if invalid != nil { // its subject is the best that is known
			e = *m
		}
		switch {
		case !isEntry, !s.matches(id, &e):
		case isView(id):
			source, offset, _ := view.Source(&e) // without one, the hole gets another reason
			f.hits = append(f.hits, hit{offset: e.Offset, at: position{source, offset}, merged: string(entry.Value(e.Header, view.Header))})
		default:
			f.hits = append(f.hits, hit{offset: e.Offset, at: position{id, e.Offset}, digest: hasher.Entry(&e)})
		}
	}, err
}

func (s *searcher) examineRecord(m *entry.Entry, f *finding) {
	stored, err := snapshot.Record(m)
	if err != nil {
		f.problem = err
		return
	}
	stream, _, _ := strings.Cut(stored.Key, "/")
	if id, err := geo.ParseCommitLog(stream); err != nil || !s.concerns(id) {
		return
	}
	r, isRecord, err := ledger.Decode(ledger.Stored{Seq: stored.Seq, Key: stored.Key, Data: stored.Data})
	switch {
	case err != nil:
		f.problem = fmt.Errorf("the ledger's %w", err)
	case isRecord && s.matches(r.Log, &r.Entry):
		f.hits = append(f.hits, hit{offset: m.Offset})
	}
}

func (s *searcher) examinePatch(m *entry.Entry, f *finding) {
	var hasher entry.Hasher
	_, err := patches.Without(m, s.concerns, func(id geo.CommitLog, e *entry.Entry) bool {
		if !s.matches(id, e) {
			return false
		}
		s.addRelative(Relative{Part: id.Stream(), Offset: e.Offset})
		f.hits = append(f.hits, hit{offset: m.Offset, at: position{id, e.Offset}, digest: hasher.Entry(e)})
		return true
	})
	if err != nil {
		f.problem = err
	}
}
