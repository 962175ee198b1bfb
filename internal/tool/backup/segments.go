package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/admin/api"
	"geomq/internal/node/operations/export"
	"geomq/internal/tool/backup/store"
)

// segmentBytes is the target size of a segment, in message bytes.
const segmentBytes = 128 << 20

// reusable returns the existing segments that can be reused for s, in order and without overlaps. It skips segments
// whose messages are mostly deleted or that lack messages which were repaired since, and stops at the last one whose tail still
// matches the stream.
func (bld *builder) reusable(ctx context.Context, s saved.Stream) ([]Segment, error) {
	candidates := slices.Clone(bld.existing[identity(s)])
	slices.SortFunc(candidates, func(a, b Segment) int {
		return cmp.Or(cmp.Compare(a.First, b.First), -cmp.Compare(a.Last, b.Last))
	})
	var kept []Segment
	next := geo.Offset(0)
	for _, c := range candidates {
		if c.First < next || c.Last < s.First || c.Last > s.Last {
			continue
		}
		alive := c.covers().Intersect(s.Range())
		if n := alive.Len() - s.Gaps.Intersect(alive).Len(); 2*n < c.Messages || n > c.Messages {
			continue
		}
		if len(geo.Minus(c.Erased.Intersect(alive), s.Gaps)) > 0 { // the region still has messages that were erased from the backups
			continue
		}
		kept, next = append(kept, c), c.Last+1
	}
	for len(kept) > 0 {
		same, err := bld.tailMatches(ctx, s, kept[len(kept)-1])
		if err != nil || same {
			return bld.merged(s, kept), err
		}
		kept = kept[:len(kept)-1]
	}
	return nil, nil
}

// identity distinguishes a stream from earlier streams with the same name.
func identity(s saved.Stream) string {
	return s.String() + " of " + s.Created.UTC().Format("2006-01-02T15:04:05.000000000")
}

// tailMatches reports whether the stream still has a segment's last message, or knows that it was deleted. After a
// power failure, the message may be lost and its sequence number reused.
func (bld *builder) tailMatches(ctx context.Context, s saved.Stream, last Segment) (bool, error) {
	if last.Messages == 0 || last.Tail < s.First || s.Gaps.Contains(last.Tail) {
		return true, nil
	}
	body, err := bld.Source.Messages(ctx, s, geo.Range{First: last.Tail, Last: last.Tail})
	if err != nil {
		return false, err
	}
	defer body.Close()
	same := false
	for messages, err := range export.ReadFrames(body) {
		if err != nil {
			return false, err
		}
		same = digest(&messages[0]) == last.TailSum
	}
	return same, nil
}

// merged drops small trailing segments that are followed by at least as many new messages, so that they are rewritten
// as one. This keeps the number of segments low however often backups run.
func (bld *builder) merged(s saved.Stream, kept []Segment) []Segment {
	for len(kept) > 0 {
		last := kept[len(kept)-1]
		if last.Bytes >= segmentBytes/2 || last.covers().Len() > uint64(s.Last-last.Last) {
			break
		}
		kept = kept[:len(kept)-1]
	}
	return kept
}

// missingRanges returns the ranges of s that no segment covers, split to segment size.
func missingRanges(s saved.Stream, have []Segment) (all []geo.Range) {
	covered := geo.Ranges{}
	for _, segment := range have {
		covered = covered.Add(segment.covers())
	}
	limit := uint64(segmentBytes)
	if s.Messages > 0 {
		limit = max(segmentBytes/max(s.Bytes/s.Messages, 1), 1)
	}
	if limit > geo.BlockSize { // keep each sealed block within one segment
		limit -= limit % geo.BlockSize
	}
	for _, r := range covered.Without(s.Range()) {
		for r.Len() > 0 {
			next := r.First // the next offset that can have a message; the gap after a restore is too large to split
			if gaps := s.Gaps.Intersect(geo.Range{First: r.First, Last: r.Last}); len(gaps) > 0 && gaps[0].First == r.First {
				next = gaps[0].Last + 1
			}
			end := min(r.Last, (next-1)/geo.Offset(limit)*geo.Offset(limit)+geo.Offset(limit))
			all = append(all, geo.Range{First: r.First, Last: end})
			r.First = end + 1
		}
	}
	return all
}

// write stores a range of a stream as a new segment.
func (bld *builder) write(ctx context.Context, s saved.Stream, r geo.Range) (Segment, error) {
	bld.number++
	segment := Segment{Object: fmt.Sprintf("%s%s/%06d", data, bld.index.ID, bld.number), First: r.First, Last: r.Last}
	err := putSegment(ctx, bld.Store, &segment, func(ctx context.Context, w *export.FrameWriter) error {
		return bld.download(ctx, s, &segment, w)
	})
	if err != nil {
		return segment, err
	}
	if err := putJSON(ctx, bld.Store, fmt.Sprintf("%s%s/%06d", running, bld.index.ID, bld.number), part{identity(s), segment}); err != nil {
		return segment, err
	}
	return segment, nil
}

// putSegment stores the frames that fill writes as the object of a segment, and sets the segment's size and checksum.
func putSegment(ctx context.Context, to store.Store, segment *Segment, fill func(context.Context, *export.FrameWriter) error) error {
	name := segment.Object
	filling, cancel := context.WithCancel(ctx)
	defer cancel()
	out, in := io.Pipe()
	sum, size := sha256.New(), byteCount(0)
	done := make(chan struct{})
	go func() {
		defer close(done)
		in.CloseWithError(fill(filling, export.NewFrameWriter(io.MultiWriter(in, sum, &size))))
	}()
	err := to.Put(ctx, name, out, -1)
	cancel()
	out.Close()
	<-done
	segment.Size = int64(size)
	segment.Sum = hex.EncodeToString(sum.Sum(nil))
	return err
}

// download writes the messages in a segment's range to w, and records them in the segment. A node closes a response
// that is not read for a minute, which happens while a store is slow or unavailable. download therefore resumes
// after the last message for as long as each response delivers some.
func (bld *builder) download(ctx context.Context, s saved.Stream, segment *Segment, w *export.FrameWriter) error {
	for rest := segment.covers(); rest.Len() > 0; rest.First = segment.Tail + 1 {
		body, err := bld.Source.Messages(ctx, s, rest)
		if err != nil {
			return err
		}
		err = w.Append(body, func(messages []entry.Entry) error { return bld.record(segment, messages) })
		body.Close()
		if err == nil {
			break
		}
		// A connection that ends within a frame is reported as export.ErrDamaged.
		interrupted := errors.Is(err, api.ErrNoAnswer) || errors.Is(err, export.ErrDamaged)
		if !interrupted || segment.Tail < rest.First {
			return err
		}
	}
	return w.Close()
}

// part records a segment whose backup has no index yet.
type part struct {
	Stream  string  `json:"stream"`
	Segment Segment `json:"segment"`
}

func (bld *builder) record(to *Segment, messages []entry.Entry) error {
	bytes := uint64(0)
	for i := range messages {
		if o := messages[i].Offset; !to.covers().Contains(o) || o <= to.Tail {
			return fmt.Errorf("unexpected message %d for range %s after message %d", o, to.covers(), to.Tail)
		}
		to.Tail = messages[i].Offset
		bytes += size(&messages[i])
	}
	to.TailSum = digest(&messages[len(messages)-1])
	to.Messages += uint64(len(messages))
	to.Bytes += bytes
	bld.index.Written += bytes
	bld.progress.Messages += uint64(len(messages))
	bld.progress.Bytes += bytes
	bld.reportProgress()
	return nil
}

// size returns the size of a message as JetStream counts it.
func size(e *entry.Entry) uint64 {
	n := uint64(len(e.Subject) + len(e.Header) + len(e.Body) + 30)
	if len(e.Header) > 0 {
		n += 4
	}
	return n
}

func digest(e *entry.Entry) string {
	var h entry.Hasher
	sum := h.Entry(e)
	return hex.EncodeToString(sum[:])
}

// byteCount counts the bytes that are written to it.
type byteCount int64

func (c *byteCount) Write(p []byte) (int, error) {
	*c += byteCount(len(p))
	return len(p), nil
}
