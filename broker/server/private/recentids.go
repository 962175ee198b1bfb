package private

import "hash/maphash"

// The server keeps three pointers for each message ID until its duplicate window ends. At 70,000 messages per second that is
// millions of records, and each garbage collection takes seconds to visit them. A committer therefore keeps the IDs of the
// messages that it stores in a table that the collector can skip.

// idHash stands for a message ID. It has 128 bits and random seeds, so two IDs do not collide in practice.
type idHash [2]uint64

// idBatch lists the IDs that were stored together.
type idBatch struct {
	stored int64 // in Unix nanoseconds
	hashes []idHash
}

// recentIDs maps message IDs to the offsets of their messages. It belongs to one goroutine.
type recentIDs struct {
	seeds   [2]maphash.Seed
	offsets map[idHash]uint64
	batches []idBatch // oldest first
	staged  []idHash  // the IDs of the batch that is being written, by ascending offset
}

func newRecentIDs() *recentIDs {
	return &recentIDs{seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, offsets: map[idHash]uint64{}}
}

func (r *recentIDs) hash(id string) idHash {
	return idHash{maphash.String(r.seeds[0], id), maphash.String(r.seeds[1], id)}
}

// find returns the offset of the message with an ID.
func (r *recentIDs) find(id string) (offset uint64, ok bool) {
	if id == "" {
		return 0, false
	}
	offset, ok = r.offsets[r.hash(id)]
	return offset, ok
}

// stage adds the ID of a message that is about to be written at an offset. It returns false if the ID is known.
func (r *recentIDs) stage(id string, offset uint64) bool {
	hash := r.hash(id)
	if _, known := r.offsets[hash]; known {
		return false
	}
	r.offsets[hash] = offset
	r.staged = append(r.staged, hash)
	return true
}

// commit ends a batch. It keeps the staged IDs up to the last offset that was written, and forgets the others.
func (r *recentIDs) commit(last uint64, stored int64) {
	kept := len(r.staged)
	for kept > 0 && r.offsets[r.staged[kept-1]] > last {
		kept--
		delete(r.offsets, r.staged[kept])
	}
	if kept > 0 {
		hashes := make([]idHash, kept)
		copy(hashes, r.staged)
		r.batches = append(r.batches, idBatch{stored: stored, hashes: hashes})
	}
	r.staged = r.staged[:0]
}

func (r *recentIDs) empty() bool { return len(r.batches) == 0 }

// expire forgets the IDs that were stored at or before a time.
func (r *recentIDs) expire(through int64) {
	for !r.empty() && r.batches[0].stored <= through {
		for _, hash := range r.batches[0].hashes {
			delete(r.offsets, hash)
		}
		r.batches[0] = idBatch{}
		r.batches = r.batches[1:]
		if r.empty() { // a map never shrinks
			r.offsets = map[idHash]uint64{}
			r.batches = nil
		}
	}
}
