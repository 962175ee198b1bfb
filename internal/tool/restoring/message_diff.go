package restoring

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
)

// These differences are unexpected. Any other reason explains why a message was removed.
const (
	reasonMissing = "missing"
	reasonAltered = "altered"
	reasonAdded   = "not in the backup"
)

// messageDiff compares the messages of a restored stream with those of its backup, both in ascending order.
type messageDiff struct {
	stream *stream
	sums   checksum // only for its digests and subjects
	next   func() (*entry.Entry, error, bool)
	// want is the backup's next message. It is nil at the end, and after err.
	want *entry.Entry
	err  error

	tallies map[string]tally // by reason
	// absent has the entries that a compacted log lacks, by key. They are missing, unless a newer entry with their key follows.
	absent  map[string][]geo.Offset
	expired uint64
}

// tally counts the messages that differ for one reason.
type tally struct {
	count int
	span  geo.Range
}

func newMessageDiff(s *stream, next func() (*entry.Entry, error, bool)) *messageDiff {
	d := &messageDiff{
		stream: s, sums: checksum{form: s.written.form}, next: next,
		tallies: map[string]tally{}, absent: map[string][]geo.Offset{},
	}
	d.advance()
	return d
}

func (d *messageDiff) advance() {
	d.want, d.err, _ = d.next()
	if d.err != nil {
		d.want = nil
	}
}

func (d *messageDiff) digest(m *entry.Entry) entry.Digest {
	digest, _ := d.sums.digest(m) // restoreAll reports the messages that cannot be decoded
	return digest
}

func (d *messageDiff) count(reason string, offsets ...geo.Offset) {
	for _, o := range offsets {
		t := d.tallies[reason]
		t.count++
		t.span.First = min(cmp.Or(t.span.First, o), o)
		t.span.Last = max(t.span.Last, o)
		d.tallies[reason] = t
	}
}

// add compares the next restored message.
func (d *messageDiff) add(m *entry.Entry) error {
	if err := d.skipTo(m.Offset); err != nil {
		return err
	}
	if d.want == nil || d.want.Offset > m.Offset {
		d.count(reasonAdded, m.Offset)
		return nil
	}
	if d.digest(d.want) != d.digest(m) {
		d.count(reasonAltered, m.Offset)
	}
	if len(d.absent) > 0 {
		key := d.sums.subject(m)
		d.count("superseded by newer entries with their keys", d.absent[key]...)
		delete(d.absent, key)
	}
	d.advance()
	return nil
}

// skipTo accounts for the messages of the backup before an offset, which the restored stream lacks.
func (d *messageDiff) skipTo(o geo.Offset) error {
	id, isLog := d.stream.Log()
	maxAge := d.stream.settings.MaxAge()
	for ; d.want != nil && d.want.Offset < o; d.advance() {
		switch m := d.want; {
		case d.digest(m) == entry.Digest{}:
		case isLog && id.Compacted():
			key := d.sums.subject(m)
			d.absent[key] = append(d.absent[key], m.Offset)
		case isLog:
			d.count(reasonMissing, m.Offset)
		case maxAge > 0 && time.Since(m.When()) >= maxAge:
			d.expired++
		default:
			d.count(cmp.Or(d.stream.settings.RemovalReason(m), reasonMissing), m.Offset)
		}
	}
	return d.err
}

// report describes the differences. Call it once, after the last message.
func (d *messageDiff) report() (expected, unexpected []string) {
	for _, offsets := range d.absent {
		d.count(reasonMissing, offsets...)
	}
	for _, reason := range slices.Sorted(maps.Keys(d.tallies)) {
		t := d.tallies[reason]
		switch reason {
		case reasonMissing, reasonAltered, reasonAdded:
			unexpected = append(unexpected, fmt.Sprintf("messages %s: %d, in sequences %s", reason, t.count, t.span))
		default:
			expected = append(expected, fmt.Sprintf("%d of %d messages were removed, in sequences %s: %s", t.count, d.stream.Messages, t.span, reason))
		}
	}
	return expected, unexpected
}
