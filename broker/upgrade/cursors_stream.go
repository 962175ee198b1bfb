package upgrade

import (
	"encoding/binary"

	"geomq/geo"
)

// 0.5.0 stored the cursors of each part in the stream GEOMQ-CURSORS, as a snapshot and the batches of changes that follow it. A
// record has a piece of a batch:
//
//	version:1  flags:1  writer's epoch:8  index in the epoch:8  data
const (
	cursorVersion = 1
	cursorHeader  = 18

	beginsSnapshot = 1 << 0
	endsBatch      = 1 << 1
)

// cursorReplay assembles the last snapshot and the later batches from a part's records. It ignores an incomplete batch. After a missing
// or unknown record, it ignores everything before the next snapshot, so damage yields an earlier state.
type cursorReplay struct {
	batches [][]byte
	last    geo.Offset // of the record that has ended the last batch

	intact       bool // no record is missing since the beginning of a snapshot
	epoch, index uint64
	partial      []byte
	inSnapshot   bool
}

func (r *cursorReplay) add(offset geo.Offset, data []byte) {
	if len(data) < cursorHeader || data[0] != cursorVersion {
		r.intact = false
		return
	}
	flags := data[1]
	epoch := binary.BigEndian.Uint64(data[2:])
	index := binary.BigEndian.Uint64(data[10:])
	switch {
	case flags&beginsSnapshot != 0:
		*r = cursorReplay{batches: r.batches, last: r.last, intact: true, epoch: epoch, inSnapshot: true}
	case !r.intact || epoch != r.epoch || index != r.index+1:
		r.intact = false
		return
	}
	r.index = index
	r.partial = append(r.partial, data[cursorHeader:]...)
	if flags&endsBatch == 0 {
		return
	}
	if r.inSnapshot {
		r.batches = nil
	}
	r.batches = append(r.batches, r.partial)
	r.last = offset
	r.partial = nil
	r.inSnapshot = false
}
