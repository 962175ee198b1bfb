// Package varint encodes and decodes records that consist of varints, byte strings and sets of offsets. Single integers are
// appended with package encoding/binary.
//
//	b = binary.AppendUvarint(b, id)
//	b = varint.AppendBytes(b, name)
//
//	r := varint.NewReader(b)
//	id, name := r.Uint(), r.Bytes()
//	if !r.Done() { ... }
//
// A Reader never panics, and allocates in proportion to its input.
package varint

import (
	"encoding/binary"
	"math"

	"geomq/geo"
)

// AppendBytes appends the length of field, and field.
func AppendBytes(b, field []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(field)))
	return append(b, field...)
}

// AppendRanges appends the number of ranges, and for each its distance from the previous one and its length.
func AppendRanges(b []byte, ranges geo.Ranges) []byte {
	b = binary.AppendUvarint(b, uint64(len(ranges)))
	var last geo.Offset
	for _, r := range ranges {
		b = binary.AppendUvarint(b, uint64(r.First-last))
		b = binary.AppendUvarint(b, r.Len())
		last = r.Last
	}
	return b
}

// Reader decodes consecutive fields. After the first invalid field, its methods return zero values, so that the caller checks once.
type Reader struct {
	rest   []byte
	failed bool
}

// NewReader returns a Reader of b.
func NewReader(b []byte) *Reader { return &Reader{rest: b} }

// Len returns the number of unread bytes, which is 0 after a failure.
func (r *Reader) Len() int { return len(r.rest) }

// Failed reports whether a field was invalid.
func (r *Reader) Failed() bool { return r.failed }

// Done reports whether all bytes have been read as valid fields.
func (r *Reader) Done() bool { return !r.failed && len(r.rest) == 0 }

// Require makes r fail unless a condition on its fields holds.
func (r *Reader) Require(valid bool) {
	if !valid {
		r.failed = true
		r.rest = nil
	}
}

// Uint reads an unsigned integer.
func (r *Reader) Uint() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.Require(false)
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

// Int reads a signed integer.
func (r *Reader) Int() int64 {
	zigzag := r.Uint()
	return int64(zigzag>>1) ^ -int64(zigzag&1)
}

// UpTo reads an unsigned integer that must not exceed limit.
func (r *Reader) UpTo(limit int64) int64 {
	v := r.Uint()
	if limit < 0 || v > uint64(limit) {
		r.Require(false)
		return 0
	}
	return int64(v)
}

// Count reads the number of the elements that follow, each of which has at least one byte.
func (r *Reader) Count() int { return int(r.UpTo(int64(r.Len()) - 1)) }

// Offset reads a distance, and returns the offset that is so far after base.
func (r *Reader) Offset(base geo.Offset) geo.Offset {
	return base + geo.Offset(r.UpTo(math.MaxInt64-int64(base)))
}

// Next reads n bytes. The result aliases the input.
func (r *Reader) Next(n int) []byte {
	if n > len(r.rest) {
		r.Require(false)
		return nil
	}
	field := r.rest[:n:n]
	r.rest = r.rest[n:]
	return field
}

// Bytes reads what AppendBytes has written. The result aliases the input.
func (r *Reader) Bytes() []byte { return r.Next(r.Count()) }

// Ranges reads what AppendRanges has written.
func (r *Reader) Ranges() geo.Ranges {
	var ranges geo.Ranges
	var last geo.Offset
	for i := range r.Count() {
		first := r.Offset(last)
		r.Require(first > last+1 || (i == 0 && first > 0)) // ranges do not touch
		if r.failed {
			return nil
		}
		last = r.Offset(first - 1)
		r.Require(last >= first)
		ranges = append(ranges, geo.Range{First: first, Last: last})
	}
	if r.failed {
		return nil
	}
	return ranges
}
