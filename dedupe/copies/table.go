package copies

import (
	"iter"
	"math/bits"

	"geomq/geo"
)

const (
	minSlots = 256
	// maxEqual limits the slots of one hash. A producer may publish the same message again and again.
	maxEqual   = 64
	offsetBits = 48
)

// slot is one indexed message. It is empty if its hash is 0.
type slot struct {
	hash     uint64
	location uint64 // the number of the part, then the offset
}

func newSlot(hash uint64, part int, offset geo.Offset) slot {
	return slot{hash: hash, location: uint64(part)<<offsetBits | uint64(offset)%(1<<offsetBits)}
}

func (s slot) part() int          { return int(s.location >> offsetBits) }
func (s slot) offset() geo.Offset { return geo.Offset(s.location % (1 << offsetBits)) }

// table is a hash table with linear probing. Unlike a map, it has several values for a key, and a known size. The zero value is
// empty and has no room.
type table struct {
	slots []slot
	used  int
}

// room returns the number of slots that can still be added.
func (t *table) room() int { return len(t.slots)*3/4 - t.used }

// home returns the first index for a hash. It ascends with the hash, so that copying a table accesses memory in order.
func (t *table) home(hash uint64) int {
	index, _ := bits.Mul64(hash, uint64(len(t.slots)))
	return int(index)
}

func (t *table) next(index int) int {
	if index+1 == len(t.slots) {
		return 0
	}
	return index + 1
}

// add requires room.
func (t *table) add(s slot) {
	equal := 0
	index := t.home(s.hash)
	for ; t.slots[index].hash != 0; index = t.next(index) {
		if t.slots[index].hash == s.hash {
			equal++
		}
	}
	if equal < maxEqual {
		t.slots[index] = s
		t.used++
	}
}

func (t *table) find(hash uint64) iter.Seq[slot] {
	return func(yield func(slot) bool) {
		if t.used == 0 {
			return
		}
		for index := t.home(hash); t.slots[index].hash != 0; index = t.next(index) {
			if s := t.slots[index]; s.hash == hash && !yield(s) {
				return
			}
		}
	}
}

// within yields the slots whose offsets are in the ranges for their part.
func (t *table) within(offsets []geo.Ranges) iter.Seq[slot] {
	return func(yield func(slot) bool) {
		for _, s := range t.slots {
			if s.hash != 0 && offsets[s.part()].Contains(s.offset()) && !yield(s) {
				return
			}
		}
	}
}
