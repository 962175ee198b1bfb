package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/log/logstore"
	"geomq/client"
	"geomq/geo"
	"geomq/geo/entry"
)

// Entry is a canonical entry with its part, whose ID has the origin and the queue.
type Entry struct {
	Part *Part
	entry.Entry
}

// Received returns e as a client would have received it at a time. It aliases e.
func (e *Entry) Received(now time.Time) client.Received {
	r := client.Received{
		Stream: e.Part.ID.Stream(), Offset: e.Offset, Subject: string(e.Subject), Body: e.Body,
		Time: e.When(), Arrived: now, Replica: e.Part.Replica,
	}
	if !isView(e.Part.ID) {
		r.Origin = e.Part.ID.Origin
	}
	if e.Header == nil {
		return r
	}
	header, err := nats.DecodeHeadersMsg(e.Header)
	if err != nil {
		r.HeaderBlock = e.Header
		return r
	}
	r.Header = header
	r.MsgID = header.Get(entry.MessageID)
	return r
}

// Entries yields the entries of a selection. Each is valid until the next one. After a *DamageError the sequence continues, and any
// other error ends it.
//
// It reads one origin after the other, and each part in the order of its offsets. If the number of queues has changed, all entries from
// before the change come first, so the messages of one key and origin are always in order.
func (s *Source) Entries(ctx context.Context, selection Selection) iter.Seq2[*Entry, error] {
	return func(yield func(*Entry, error) bool) {
		parts, err := s.Select(ctx, selection)
		if err != nil {
			yield(nil, err)
			return
		}
		for _, cause := range s.damage {
			if !yield(nil, &DamageError{Err: cause}) {
				return
			}
		}
		var spans []span
		for _, p := range parts {
			r := &partReader{part: p, selection: selection, since: selection.From.Time, yield: yield}
			spans = append(spans, r.spans()...)
		}
		slices.SortStableFunc(spans, func(a, b span) int {
			return cmp.Or(strings.Compare(string(a.reader.part.ID.Origin), string(b.reader.part.ID.Origin)), cmp.Compare(a.generation, b.generation))
		})
		for _, next := range spans {
			if !next.reader.read(ctx, next.offsets) {
				return
			}
		}
	}
}

// span has the selected offsets of a part in one generation of its log's queues.
type span struct {
	reader     *partReader
	generation uint64
	offsets    geo.Range
}

// partReader applies a selection to the spans of one part.
type partReader struct {
	part      *Part
	selection Selection
	yield     func(*Entry, error) bool

	// since is the time of Selection.From until an entry has reached it, and ended is set once an entry is after Selection.To.
	since time.Time
	ended bool
	// next is the offset after the last entry, and damage has what the storage has reported since that entry.
	next   geo.Offset
	damage []*DamageError
	entry  Entry
}

func (r *partReader) spans() (spans []span) {
	rest := r.selection.within(r.part.Offsets)
	for rest.Len() > 0 {
		next := span{reader: r, generation: r.part.Epochs.GenerationAt(rest.First), offsets: rest}
		if begin, exists := r.part.Epochs.Begin(next.generation + 1); exists && begin > rest.First {
			next.offsets.Last = min(rest.Last, begin-1)
		}
		spans = append(spans, next)
		rest.First = next.offsets.Last + 1
	}
	return spans
}

// read yields the selected entries and the damage at some offsets, and reports whether the iteration continues.
func (r *partReader) read(ctx context.Context, offsets geo.Range) bool {
	if r.ended {
		return true
	}
	r.next = offsets.First
	for e, err := range r.part.entries(ctx, offsets) {
		if damage, isDamage := errors.AsType[*DamageError](err); isDamage {
			r.damage = append(r.damage, damage)
			continue
		}
		if err != nil {
			r.yield(nil, fmt.Errorf("read %s from offset %d: %w", r.part.ID, r.next, err))
			return false
		}
		if !r.take(e) {
			return false
		}
		if r.ended {
			return true
		}
	}
	return r.reportDamage(offsets.Last + 1)
}

func (r *partReader) take(e *entry.Entry) bool {
	if e.When().Before(r.since) { // so is any damage before it
		r.next = e.Offset + 1
		r.damage = nil
		return true
	}
	r.since = time.Time{} // the origin's clock may step back
	if !r.reportDamage(e.Offset) {
		return false
	}
	r.next = e.Offset + 1
	until := r.selection.To.Time
	r.ended = !until.IsZero() && e.When().After(until)
	subject := r.selection.Subject
	if r.ended || r.part.isRemoved(e) || (subject != "" && !subject.Matches(string(e.Subject))) {
		return true
	}
	r.entry = Entry{Part: r.part, Entry: *e}
	return r.yield(&r.entry, nil)
}

// reportDamage yields the damage that the storage has reported, and the other offsets from r.next that are missing before an offset.
func (r *partReader) reportDamage(before geo.Offset) bool {
	if before == r.next && len(r.damage) == 0 {
		return true
	}
	id := r.part.ID
	all := r.damage
	r.damage = nil
	if !id.Compacted() && !isView(id) { // their holes need no recorded reason
		missing := geo.Ranges(nil).Add(geo.Range{First: r.next, Last: before - 1})
		for _, damage := range all {
			missing = geo.Minus(missing, damage.Offsets)
		}
		all = append(all, &DamageError{Offsets: missing})
	}
	for _, damage := range all {
		var lost geo.Ranges
		for _, offsets := range damage.Offsets {
			lost = append(lost, r.part.explained.Without(offsets)...)
		}
		lost = geo.Minus(lost, r.part.patchedOffsets())
		if len(lost) > 0 && !r.yield(nil, &DamageError{Part: id, Offsets: lost, Err: damage.Err}) {
			return false
		}
	}
	return true
}

// entries is like stream.read, but applies the patches.
func (p *Part) entries(ctx context.Context, r geo.Range) logstore.Messages {
	stored := p.stream.read(ctx, r)
	patched := slices.DeleteFunc(slices.Clone(p.patched), func(e entry.Entry) bool { return !r.Contains(e.Offset) })
	if len(patched) == 0 {
		return stored
	}
	return func(yield func(*entry.Entry, error) bool) {
		for e, err := range stored {
			isReplaced := false
			for ; err == nil && len(patched) > 0 && patched[0].Offset <= e.Offset; patched = patched[1:] {
				isReplaced = patched[0].Offset == e.Offset
				if !yield(&patched[0], nil) {
					return
				}
			}
			if !isReplaced && !yield(e, err) {
				return
			}
		}
		for i := range patched {
			if !yield(&patched[i], nil) {
				return
			}
		}
	}
}

func (p *Part) patchedOffsets() geo.Ranges {
	offsets := make([]geo.Offset, len(p.patched))
	for i := range p.patched {
		offsets[i] = p.patched[i].Offset
	}
	return geo.RangesOf(offsets)
}
