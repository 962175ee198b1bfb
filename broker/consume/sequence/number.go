package sequence

import (
	"hash/fnv"
	"slices"

	"geomq/geo"
)

// Base is the lowest sequence number. Anything below it is an offset, or a sum of offsets.
const Base = 1 << 44

// The numbers from Base on are divided into blocks, which are dealt out to the slots in turn. Each region uses one
// slot. An index counts the numbers of one slot.
const (
	blockSize = 1 << 20
	numSlots  = 1 << 10
	roundSize = blockSize * numSlots
	// A block's last number is not issued, so that n+1 is in the same slot as n.
	indexesPerBlock = blockSize - 1
	// maxIndex keeps all numbers below 2^53, the limit of integers in JavaScript.
	maxIndex = (1<<53 - Base) / roundSize * indexesPerBlock
)

func numberAt(slot, index uint64) uint64 {
	return Base + index/indexesPerBlock*roundSize + slot*blockSize + index%indexesPerBlock
}

// split is the inverse of numberAt. The last number of a block has the same index as the first of the slot's next block.
func split(number uint64) (slot, index uint64) {
	n := number - Base
	return n % roundSize / blockSize, n/roundSize*indexesPerBlock + n%blockSize
}

// firstIndexFrom returns the lowest index whose number in slot is at least number.
func firstIndexFrom(slot, number uint64) uint64 {
	if number < Base {
		return 0
	}
	otherSlot, index := split(number)
	roundStart := (number - Base) / roundSize * indexesPerBlock
	switch {
	case slot > otherSlot:
		return roundStart
	case slot < otherSlot:
		return roundStart + indexesPerBlock
	}
	return index
}

// slotCandidates returns the slots that a region may use, in the order of preference.
func slotCandidates(region geo.Region) []uint64 {
	hash := fnv.New64a()
	hash.Write([]byte(region))
	candidates := make([]uint64, 4)
	for i := range candidates {
		hash.Write([]byte{byte(i)})
		sum := hash.Sum64()
		candidates[i] = (sum ^ sum>>32) % numSlots
	}
	return candidates
}

// chooseSlot returns a slot that no other region can have chosen, whichever regions that region knew at the time.
func chooseSlot(own geo.Region, all []geo.Region) (slot uint64, ok bool) {
	free := slotCandidates(own)
	for _, other := range all {
		if other == own {
			continue
		}
		taken := slotCandidates(other)
		free = slices.DeleteFunc(free, func(slot uint64) bool { return slices.Contains(taken, slot) })
	}
	if len(free) == 0 {
		return 0, false
	}
	return free[0], true
}
