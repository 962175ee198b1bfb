package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"geomq/broker/log/snapshot"
	"geomq/broker/upgrade/patches"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/node/messaging/view"
	"geomq/internal/node/operations/export"
)

// indexEdit removes the hits of a search from the index of one backup.
type indexEdit struct {
	*Eraser
	index *Index
	// erased has the digests of the entries that leave each log, and views has the hits that leave each view.
	erased map[geo.CommitLog]map[geo.Offset]entry.Digest
	views  map[*Stream][]hit
	// fronts has the offsets by which the beginning of each stream has advanced.
	fronts map[*Stream]geo.Range
}

// rewrite replaces the segments of x that have hits, and records why their entries are gone. It changes x, but does not store it.
func (e *Eraser) rewrite(ctx context.Context, x *Index, deletions *Deletions) error {
	edit := &indexEdit{
		Eraser: e, index: x,
		erased: map[geo.CommitLog]map[geo.Offset]entry.Digest{}, views: map[*Stream][]hit{}, fronts: map[*Stream]geo.Range{},
	}
	for i := range x.Streams {
		if err := edit.rewriteStream(ctx, &x.Streams[i]); err != nil {
			return err
		}
	}
	if err := edit.recordDeletions(ctx, deletions); err != nil {
		return err
	}
	// Damage right after an erased first entry must not count as trimmed, or the other regions would trim their intact copies.
	for s, front := range edit.fronts {
		lost, err := deletions.unexplained(ctx, s, geo.Ranges{front})
		if err != nil {
			return err
		}
		s.LostFront = geo.Union(s.LostFront, lost)
	}
	for s, hits := range edit.views {
		if err := edit.explainView(ctx, s, hits, deletions); err != nil {
			return err
		}
	}
	return edit.saveDeletions(ctx, deletions) // last, because it may add a stream
}

func (ed *indexEdit) rewriteStream(ctx context.Context, s *Stream) error {
	var gone []geo.Offset
	for i, segment := range s.Segments {
		found := ed.search.findings[segment.Object]
		if found == nil || len(found.hits) == 0 {
			continue
		}
		replacement, err := ed.replacementOf(ctx, s, segment, found)
		if err != nil {
			return err
		}
		s.Segments[i] = replacement
		for _, h := range found.hits {
			if !s.Range().Contains(h.offset) || s.Gaps.Contains(h.offset) { // only earlier backups had it
				continue
			}
			ed.note(s, h)
			if !isPatches(s) {
				gone = append(gone, h.offset)
			}
		}
	}
	if len(gone) == 0 {
		return nil
	}
	s.Gaps = geo.Union(s.Gaps, geo.RangesOf(gone))
	if s.Gaps[0].First == s.First { // a stream begins with a message
		ed.fronts[s] = s.Gaps[0]
		s.First = s.Gaps[0].Last + 1
	}
	s.Stream = upTo(s.Stream, s.Last)
	return nil
}

func (ed *indexEdit) note(s *Stream, h hit) {
	if _, isView := s.View(); isView {
		ed.views[s] = append(ed.views[s], h)
		return
	}
	if isLedger(s) || h.at.part.Compacted() { // their holes need no reason
		return
	}
	if ed.erased[h.at.part] == nil {
		ed.erased[h.at.part] = map[geo.Offset]entry.Digest{}
	}
	if _, isKnown := ed.erased[h.at.part][h.at.offset]; !isKnown || isPatches(s) { // the seal has the patch's entry
		ed.erased[h.at.part][h.at.offset] = h.digest
	}
}

// replacementOf returns the copy of a segment without its hits. The first call writes it, and reads it back.
func (e *Eraser) replacementOf(ctx context.Context, s *Stream, old Segment, found *finding) (Segment, error) {
	if replacement, exists := e.replacements[old.Object]; exists {
		return replacement, nil
	}
	hits := found.offsets()
	segment := old
	segment.Object = e.nextObject()
	segment.Erased = geo.Union(old.Erased, hits)
	segment.Messages = 0
	segment.Bytes = 0
	err := putSegment(ctx, e.Store, &segment, func(ctx context.Context, w *export.FrameWriter) error {
		var failed error
		err := readSegment(ctx, e.Store, old, func(m *entry.Entry) bool {
			switch {
			case !hits.Contains(m.Offset):
			case !isPatches(s):
				return true
			default:
				if m.Body, failed = patches.Without(m, e.search.concerns, e.search.matches); failed != nil {
					return false
				}
			}
			segment.Messages++
			segment.Bytes += size(m)
			failed = w.Add(m)
			return failed == nil
		})
		if err = cmp.Or(failed, err); err != nil {
			return err
		}
		return w.Close()
	})
	if err == nil {
		err = e.verify(ctx, segment)
	}
	if err == nil && e.marked[old.Object] { // it contradicts a seal
		err = putJSON(ctx, e.Store, damaged+segment.Object, struct{}{})
	}
	if err != nil {
		return segment, fmt.Errorf("rewrite %s of stream %s: %w", old.Object, s, err)
	}
	e.replacements[old.Object] = segment
	e.search.findings[segment.Object] = &finding{problem: found.problem, relatives: found.relatives}
	return segment, nil
}

func (e *Eraser) nextObject() string {
	e.written++
	return fmt.Sprintf("%s%s/%06d", data, e.id, e.written)
}

func (e *Eraser) verify(ctx context.Context, segment Segment) error {
	return readSegment(ctx, e.Store, segment, func(*entry.Entry) bool { return true })
}

// recordDeletions gives each hole in a log its reason. Only a running origin may number a deletion, so they are provisional.
func (ed *indexEdit) recordDeletions(ctx context.Context, deletions *Deletions) error {
	for log, digests := range ed.erased {
		var planned []geo.Deletion
		for _, offset := range slices.Sorted(maps.Keys(digests)) {
			block := geo.BlockOf(offset)
			if len(planned) == 0 || planned[len(planned)-1].Block != block {
				planned = append(planned, geo.Deletion{Block: block, At: time.Now().UnixNano(), Reason: cmp.Or(ed.Reason, "erased from a backup")})
			}
			d := &planned[len(planned)-1]
			d.Offsets = append(d.Offsets, offset)
			d.Digests = append(d.Digests, digests[offset])
		}
		if err := deletions.provisional.Add(ctx, log, planned); err != nil {
			return err
		}
	}
	return nil
}

// explainView leaves a view as its own pruning would. A hole is explained if the log has removed its source. Otherwise, as for the copy
// of an orphan, it becomes an accepted gap.
func (ed *indexEdit) explainView(ctx context.Context, s *Stream, hits []hit, deletions *Deletions) error {
	removed := map[geo.CommitLog]geo.Ranges{}
	for i := range ed.index.Streams {
		source := &ed.index.Streams[i]
		id, isLog := source.Log()
		if !isLog || !ed.search.concerns(id) {
			continue
		}
		deleted, err := deletions.Offsets(ctx, id)
		if err != nil {
			return err
		}
		removed[id] = deleted.Add(geo.Range{First: 1, Last: max(source.First, 1) - 1})
	}
	var unexplained []geo.Offset
	for _, h := range hits {
		if h.offset >= s.First && !removed[h.at.part].Contains(h.at.offset) {
			unexplained = append(unexplained, h.offset)
		}
	}
	last := hits[len(hits)-1]
	return snapshot.EditView(&s.Stream, geo.RangesOf(unexplained), func(stored string) (string, error) {
		if hasSuccessor := len(s.Gaps.Without(geo.Range{First: max(last.offset, s.First), Last: s.Last})) > 0; hasSuccessor {
			return stored, nil
		}
		return view.PositionAfter(stored, last.offset, last.merged)
	})
}

// saveDeletions appends the new records to the backup's journal of deletions.
func (ed *indexEdit) saveDeletions(ctx context.Context, deletions *Deletions) error {
	journal := deletions.records
	if len(journal.added) == 0 {
		return nil
	}
	s := ed.index.find(saved.Journal, DeletionsStream)
	if s == nil {
		ed.index.Streams = append(ed.index.Streams, Stream{Stream: snapshot.EmptyJournal(DeletionsStream)})
		s = &ed.index.Streams[len(ed.index.Streams)-1]
	}
	segment := Segment{Object: ed.nextObject(), First: journal.added[0].Offset, Last: journal.last}
	err := putSegment(ctx, ed.Store, &segment, func(_ context.Context, w *export.FrameWriter) error {
		for i := range journal.added {
			segment.Messages++
			segment.Bytes += size(&journal.added[i])
			if err := w.Add(&journal.added[i]); err != nil {
				return err
			}
		}
		return w.Close()
	})
	if err == nil {
		err = ed.verify(ctx, segment)
	}
	if err != nil {
		return fmt.Errorf("record the deletions: %w", err)
	}
	// The region's journal has other records at these offsets. With another identity, no later backup reuses these segments.
	s.Created = time.Now().UTC()
	s.Segments = append(s.Segments, segment)
	s.Messages += segment.Messages
	s.Bytes += segment.Bytes
	s.First = max(s.First, 1)
	s.Gaps = geo.Union(s.Gaps, journal.removed)
	s.Stream = upTo(s.Stream, journal.last)
	return nil
}
