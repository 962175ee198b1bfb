package sequence

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"geomq/geo"
)

// A Position has, for each part of a log, the offset after which a reader continues. A missing part has the offset 0.
type Position map[geo.CommitLog]geo.Offset

// Sum returns the sum of the offsets. For a position in an order, that is the rank of its last message.
func (p Position) Sum() (sum uint64) {
	for _, offset := range p {
		sum += uint64(offset)
	}
	return sum
}

// Covers reports whether p is at or after other in every part.
func (p Position) Covers(other Position) bool {
	for part, offset := range other {
		if p[part] < offset {
			return false
		}
	}
	return true
}

// reachesAny reports whether p is at or after other in at least one of the parts of other.
func (p Position) reachesAny(other Position) bool {
	for part, offset := range other {
		if p[part] >= offset {
			return true
		}
	}
	return false
}

// Advance moves p forward to an offset of a part. It never moves it back.
func (p Position) Advance(part geo.CommitLog, offset geo.Offset) {
	if offset > p[part] {
		p[part] = offset
	}
}

// Clone returns a copy of p that is not nil.
func (p Position) Clone() Position {
	clone := make(Position, len(p))
	maps.Copy(clone, p)
	return clone
}

// parts returns the parts of p in a fixed order.
func (p Position) parts() []geo.CommitLog {
	return slices.SortedFunc(maps.Keys(p), func(a, b geo.CommitLog) int {
		return cmp.Or(cmp.Compare(a.Origin, b.Origin), cmp.Compare(a.Queue, b.Queue))
	})
}

// A Run is a number of consecutive offsets of one part, which have consecutive ranks. Offsets without a message have
// ranks too.
type Run struct {
	Part  geo.CommitLog
	Count uint64
}

// A Record is an entry of an order log. It can be read without the records before it, so that they can expire.
type Record struct {
	// Offset is the record's place in the order log. It is not encoded.
	Offset geo.Offset
	// Generation identifies the order. A region that cannot continue its order starts a later generation at rank 1.
	Generation uint64
	// From is the position before the first run.
	From Position
	Runs []Run
}

// End returns the position after the last run.
func (r Record) End() Position {
	end := r.From.Clone()
	for _, run := range r.Runs {
		end[run.Part] += geo.Offset(run.Count)
	}
	return end
}

// at returns the position after the message with a rank, and that message's part. It returns End for a later rank.
func (r Record) at(rank uint64) (p Position, part geo.CommitLog) {
	p = r.From.Clone()
	left := rank - p.Sum()
	for _, run := range r.Runs {
		if left == 0 {
			break
		}
		count := min(run.Count, left)
		p[run.Part] += geo.Offset(count)
		part = run.Part
		left -= count
	}
	return p, part
}

// recordFormat is the first byte of an encoded record.
const recordFormat = 1

// Encode returns the stored form of r. After recordFormat it consists of varints: the generation, the number of parts,
// then for each part its origin (with the length first), queue and offset, and for each run a part's index and a count.
func (r Record) Encode() []byte {
	parts := r.End().parts()
	b := []byte{recordFormat}
	b = binary.AppendUvarint(b, r.Generation)
	b = binary.AppendUvarint(b, uint64(len(parts)))
	for _, part := range parts {
		b = binary.AppendUvarint(b, uint64(len(part.Origin)))
		b = append(b, part.Origin...)
		b = binary.AppendUvarint(b, uint64(part.Queue-geo.SoleQueue))
		b = binary.AppendUvarint(b, uint64(r.From[part]))
	}
	for _, run := range r.Runs {
		b = binary.AppendUvarint(b, uint64(slices.Index(parts, run.Part)))
		b = binary.AppendUvarint(b, run.Count)
	}
	return b
}

// DecodeRecord parses an entry of the order log of a log. The error is ErrRecord.
func DecodeRecord(log geo.LogName, offset geo.Offset, data []byte) (Record, error) {
	if len(data) == 0 || data[0] != recordFormat {
		return Record{}, ErrRecord
	}
	d := decoder{rest: data[1:]}
	r := Record{Offset: offset, Generation: d.number(), From: Position{}}
	var parts []geo.CommitLog
	for n := d.number(); n > 0 && !d.failed; n-- {
		part := geo.CommitLog{Log: log}
		part.Origin = geo.Region(d.text())
		part.Queue = geo.Queue(d.number()) + geo.SoleQueue
		r.From[part] = geo.Offset(d.number())
		parts = append(parts, part)
	}
	for len(d.rest) > 0 && !d.failed {
		index := d.number()
		if index >= uint64(len(parts)) {
			return Record{}, ErrRecord
		}
		r.Runs = append(r.Runs, Run{Part: parts[index], Count: d.number()})
	}
	if d.failed {
		return Record{}, ErrRecord
	}
	return r, nil
}

// decoder reads the fields of a record. After a failure it returns zero values.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) number() uint64 {
	value, size := binary.Uvarint(d.rest)
	if size <= 0 {
		d.failed = true
		return 0
	}
	d.rest = d.rest[size:]
	return value
}

func (d *decoder) text() string {
	size := d.number()
	if size > uint64(len(d.rest)) {
		d.failed = true
		return ""
	}
	text := string(d.rest[:size])
	d.rest = d.rest[size:]
	return text
}
