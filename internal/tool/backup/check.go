package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"geomq/broker/log/snapshot"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/tool/backup/store"
	"geomq/mirror"
)

// Report is the result of Check.
type Report struct {
	Messages uint64 `json:"messages"`
	Bytes    uint64 `json:"bytes"`
	// Sealed counts the log blocks that match their origin's seals. The newest entries of each log, and control logs,
	// have no seals.
	Sealed uint64 `json:"sealed_blocks"`
	// Damage describes each corruption found. It is empty if the backup is intact.
	Damage []string `json:"damage,omitempty"`
}

// Check verifies a whole backup: each object against its checksum, and each sealed block against its origin's seal.
// Corruption is listed in the Report; an error means that the check could not be completed.
func Check(ctx context.Context, from store.Store, x *Index, onProgress func(Progress)) (*Report, error) {
	return checkCurrent(ctx, from, x, onProgress, func(x *Index) *Index { return x })
}

// checkCurrent checks the part of a backup that choose returns. An erasure may replace the index and delete its objects meanwhile,
// which looks like damage, so it then checks the new index.
func checkCurrent(ctx context.Context, from store.Store, x *Index, onProgress func(Progress), choose func(*Index) *Index) (*Report, error) {
	for {
		report, err := checkPart(ctx, from, x, choose(x), onProgress)
		if err != nil || len(report.Damage) == 0 {
			return report, err
		}
		current, unreadable := Open(ctx, from, x.ID)
		if unreadable != nil || len(current.Erasures) <= len(x.Erasures) {
			return report, nil
		}
		x = current
	}
}

// checkPart verifies the messages of part, and reports all holes of the backup x.
func checkPart(ctx context.Context, from store.Store, x, part *Index, onProgress func(Progress)) (*Report, error) {
	c := &checker{from: from, index: x, report: &Report{}, onProgress: onProgress}
	c.progress.Total, _ = part.Totals()
	holes, err := c.loadHoles(ctx)
	if err != nil {
		return c.report, err
	}
	for _, hole := range holes {
		c.report.Damage = append(c.report.Damage, fmt.Sprintf("%s: %s", hole.Log, hole))
	}
	for i := range part.Streams {
		s := &part.Streams[i]
		c.progress.Stream = s.String()
		before := c.report.Messages
		err := c.stream(ctx, s)
		if got := c.report.Messages - before; err == nil && got != s.Messages {
			c.report.Damage = append(c.report.Damage, fmt.Sprintf("stream %s has %d of its %d messages", s, got, s.Messages))
		}
		if errors.Is(err, ErrDamaged) {
			err = c.reportDamage(ctx, s, err)
		}
		if err != nil {
			return c.report, err
		}
	}
	return c.report, nil
}

// loadHoles loads the deletions and returns the holes that they do not explain. Without readable deletions, neither holes
// nor seals can be verified. The check then continues with the checksums, so that it finds all corrupt objects.
func (c *checker) loadHoles(ctx context.Context) ([]Hole, error) {
	err := c.loadDeletions(ctx)
	if errors.Is(err, ErrDamaged) {
		return nil, c.reportDamage(ctx, c.index.find(saved.Journal, DeletionsStream), err)
	}
	if err != nil {
		return nil, err
	}
	return c.holes(ctx)
}

// reportDamage records the corruption that ended the reading of s, and verifies the segments that were not reached. Every
// corrupt segment is marked, or the next backup would reuse it.
func (c *checker) reportDamage(ctx context.Context, s *Stream, cause error) error {
	c.record(ctx, cause)
	unread := s.Segments
	if bad, ok := errors.AsType[*SegmentError](cause); ok { // it may belong to the seals of s, and then none of s was read
		at := slices.IndexFunc(unread, func(s Segment) bool { return s.Object == bad.Segment.Object })
		unread = unread[at+1:]
	}
	for _, segment := range unread {
		err := readSegment(ctx, c.from, segment, func(*entry.Entry) bool { return true })
		if errors.Is(err, ErrDamaged) {
			c.record(ctx, &SegmentError{Stream: s.String(), Segment: segment, Err: err})
		} else if err != nil {
			return err
		}
	}
	return nil
}

// record reports corruption once, although seals and deletions are read twice.
func (c *checker) record(ctx context.Context, damage error) {
	if slices.Contains(c.report.Damage, damage.Error()) {
		return
	}
	c.report.Damage = append(c.report.Damage, damage.Error())
	if bad, ok := errors.AsType[*SegmentError](damage); ok {
		c.markDamaged(ctx, bad.Segment)
	}
}

// CheckNew is like Check, but reads only the segments written for this backup, plus the seals and journals. It
// reports holes in the other segments too.
func CheckNew(ctx context.Context, from store.Store, x *Index, onProgress func(Progress)) (*Report, error) {
	return checkCurrent(ctx, from, x, onProgress, newPart)
}

// newPart returns x without the segments that it has reused.
func newPart(x *Index) *Index {
	fresh := *x
	fresh.Streams = slices.Clone(x.Streams)
	for i := range fresh.Streams {
		s := &fresh.Streams[i]
		if s.Role == saved.Seals || s.Role == saved.Journal {
			continue
		}
		first := slices.IndexFunc(s.Segments, func(segment Segment) bool { return strings.HasPrefix(segment.Object, data+x.ID+"/") })
		if first < 0 {
			s.First, s.Segments = s.Last+1, nil
		} else if first > 0 {
			s.First, s.Segments = s.Segments[first].First, s.Segments[first:]
		}
		s.Stream = upTo(s.Stream, s.Last)
	}
	return &fresh
}

type checker struct {
	from       store.Store
	index      *Index
	report     *Report
	onProgress func(Progress)
	progress   Progress
	deletions  *Deletions // nil if the backup's deletions are corrupt
}

// markDamaged keeps later backups from reusing a segment.
func (c *checker) markDamaged(ctx context.Context, s Segment) {
	_ = putJSON(ctx, c.from, damaged+s.Object, struct{}{}) // a tar file is read-only and is never reused
}

func (c *checker) count(e *entry.Entry) {
	c.report.Messages++
	c.report.Bytes += size(e)
	c.progress.Messages++
	if c.onProgress != nil && c.progress.Messages%1024 == 0 {
		c.progress.Bytes = c.report.Bytes
		c.onProgress(c.progress)
	}
}

func (c *checker) stream(ctx context.Context, s *Stream) error {
	if _, is := s.Log(); is && c.deletions != nil {
		return c.log(ctx, s)
	}
	for e, err := range Messages(ctx, c.from, s) {
		if err != nil {
			return err
		}
		c.count(e)
	}
	return nil
}

// log reads a log and verifies it against its seals.
func (c *checker) log(ctx context.Context, s *Stream) error {
	id, _ := s.Log()
	form, err := snapshot.FormOf(s.Stream)
	if err != nil {
		return err
	}
	p := &sealVerifier{check: c, segments: s.Segments, reader: mirror.NewBlockReader(mirror.ProveConfig{
		Log: id, At: c.index.Region.Region, Held: savedLog{c.deletions, id, form.Extent}, Gaps: form.Gaps,
	})}
	if p.pending, err = c.seals(ctx, id, s.Range()); err != nil {
		return err
	}
	for m, err := range Messages(ctx, c.from, s) {
		if err != nil {
			return err
		}
		c.count(m)
		e, is, err := form.Entry(m)
		if err != nil {
			c.report.Damage = append(c.report.Damage, fmt.Sprintf("offset %d of %s: %v", m.Offset, id, err))
		}
		if err != nil || !is {
			continue
		}
		if err := p.advance(ctx, geo.BlockOf(e.Offset)); err != nil {
			return err
		}
		p.digests.Set(e.Offset, p.hasher.Entry(&e))
	}
	return p.advance(ctx, geo.BlockOf(s.Last)+1)
}

// sealVerifier compares the blocks of a log with their seals. Entries must arrive in order.
type sealVerifier struct {
	check    *checker
	segments []Segment
	reader   *mirror.BlockReader
	pending  []geo.Seal
	at       geo.Block
	digests  mirror.BlockDigests
	hasher   entry.Hasher
}

// advance verifies all blocks before next.
func (v *sealVerifier) advance(ctx context.Context, next geo.Block) error {
	if next == v.at {
		return nil
	}
	for ; len(v.pending) > 0 && v.pending[0].Block < next; v.pending = v.pending[1:] {
		if v.pending[0].Block != v.at { // no entries: all were deleted or are missing
			v.digests.Begin(v.pending[0].Block)
		}
		err := v.reader.Compare(ctx, v.pending[0], &v.digests)
		var differs *mirror.BlockError
		switch {
		case err == nil:
			v.check.report.Sealed++
		case errors.As(err, &differs):
			v.check.report.Damage = append(v.check.report.Damage, differs.Summary())
			for _, segment := range v.segments {
				if segment.covers().Intersect(differs.Block.Range()).Len() > 0 {
					v.check.markDamaged(ctx, segment)
				}
			}
		case ctx.Err() != nil:
			return context.Cause(ctx)
		} // otherwise the block has abandoned offsets and cannot be verified
	}
	v.at = next
	v.digests.Begin(next)
	return nil
}

// seals returns the seals of the blocks that lie entirely within r.
func (c *checker) seals(ctx context.Context, log geo.CommitLog, r geo.Range) (all []geo.Seal, err error) {
	s := c.index.find(saved.Seals, snapshot.SealsOf(log))
	if s == nil {
		return nil, nil
	}
	for m, err := range Messages(ctx, c.from, s) {
		if err != nil {
			return nil, err
		}
		seal, err := snapshot.Seal(m)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		if block := seal.Block.Range(); r.Contains(block.First) && r.Contains(block.Last) {
			all = append(all, seal)
		}
	}
	slices.SortFunc(all, func(a, b geo.Seal) int { return cmp.Compare(a.Block, b.Block) })
	return all, nil
}

// loadDeletions reads the journal of intentional deletions.
func (c *checker) loadDeletions(ctx context.Context) (err error) {
	c.deletions, err = deletionsOf(ctx, c.from, c.index)
	return err
}

// savedLog presents a backed-up log to mirror.BlockReader.
type savedLog struct {
	deletions *Deletions
	log       geo.CommitLog
	extent    geo.Extent
}

func (l savedLog) Extent(context.Context) (geo.Extent, error) { return l.extent, nil }

func (l savedLog) Deletions(ctx context.Context, after uint64) ([]geo.Deletion, error) {
	return l.deletions.numbered.After(ctx, l.log, after)
}

func (l savedLog) Provisional(ctx context.Context) ([]geo.Deletion, error) {
	return l.deletions.provisional.All(ctx, l.log)
}

func (savedLog) Read(context.Context, geo.Offset) (mirror.Reader, error) {
	return nil, errors.ErrUnsupported
}

func (savedLog) Seals(context.Context, geo.Block, geo.Block) ([]geo.Seal, error) {
	return nil, errors.ErrUnsupported
}
