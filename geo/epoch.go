package geo

import (
	"fmt"
	"strconv"
	"strings"
)

// Epoch is a range of a CommitLog's offsets that has a single writer.
type Epoch struct {
	// Number starts at 1 and increases with every epoch.
	Number uint64 `json:"number"`
	// PrevEnd is the last offset of the previous epoch.
	PrevEnd Offset `json:"prev_end"`
	// First is the first offset that this epoch may use; the offsets between
	// PrevEnd and First are holes.
	First Offset `json:"first"`
	// Generation is nonzero if the log's queue layout changes with this epoch, and starts at 1. All queues of a log
	// share the same generations. An entry is ordered after all entries of earlier generations, in any queue.
	Generation uint64 `json:"generation,omitempty"`
	// Queues is the number of numbered queues that the log had before this generation, and Sole whether it had an
	// unnumbered queue.
	Queues uint64 `json:"queues,omitempty"`
	Sole   bool   `json:"sole,omitempty"`
}

// Epochs is a CommitLog's epoch table, oldest first. It is stored in the log's metadata and sent in every handshake.
type Epochs []Epoch

// FirstEpochs returns the table of a new log.
func FirstEpochs() Epochs { return Epochs{{Number: 1, PrevEnd: 0, First: 1}} }

// Latest returns the newest epoch, or the zero Epoch if the table is empty.
func (epochs Epochs) Latest() Epoch {
	if len(epochs) == 0 {
		return Epoch{}
	}
	return epochs[len(epochs)-1]
}

// At returns the number of the epoch that contains o, or 0 if none does.
func (epochs Epochs) At(o Offset) uint64 {
	for i := len(epochs) - 1; i >= 0; i-- {
		switch {
		case o >= epochs[i].First:
			return epochs[i].Number
		case o > epochs[i].PrevEnd:
			return 0
		}
	}
	return 0
}

// LastUsed returns o, or the end of the previous epoch if o is in a gap between epochs.
func (epochs Epochs) LastUsed(o Offset) Offset {
	for i := len(epochs) - 1; i >= 0 && o < epochs[i].First; i-- {
		o = min(o, epochs[i].PrevEnd)
	}
	return o
}

// Generation returns the newest generation, or 0 if the queue layout has never changed.
func (epochs Epochs) Generation() uint64 {
	newest := uint64(0)
	for _, e := range epochs {
		newest = max(newest, e.Generation)
	}
	return newest
}

// GenerationAt returns the generation that contains o.
func (epochs Epochs) GenerationAt(o Offset) uint64 {
	at := uint64(0)
	for _, e := range epochs {
		if e.First <= o {
			at = max(at, e.Generation)
		}
	}
	return at
}

// Begin returns the first offset of the given generation or a later one. It reports false if the queue has not reached
// that generation.
func (epochs Epochs) Begin(generation uint64) (Offset, bool) {
	for _, e := range epochs {
		if e.Generation >= generation {
			return e.First, true
		}
	}
	return 0, false
}

// Former returns the queues that c's log had before the generation that contains o. epochs must be c's table.
func (epochs Epochs) Former(c CommitLog, o Offset) []CommitLog {
	var last Epoch
	for _, e := range epochs {
		if e.Generation > 0 && e.First <= o {
			last = e
		}
	}
	former := Spread{Queues: int(last.Queues)}.CommitLogs(c.Log, c.Origin)
	if last.Queues == 0 && !last.Sole {
		return nil
	}
	if last.Queues > 0 && last.Sole {
		former = append(former, CommitLog{Log: c.Log, Queue: SoleQueue, Origin: c.Origin})
	}
	return former
}

// Skipped returns the permanent gaps between epochs.
func (epochs Epochs) Skipped() Ranges {
	var skipped Ranges
	for _, e := range epochs {
		skipped = skipped.Add(Range{First: e.PrevEnd + 1, Last: e.First - 1})
	}
	return skipped
}

// Comparable returns r without the interior of large gaps between epochs, which would take long to compare. It keeps
// the start of each gap, where a copy would have leftover entries of the earlier epoch. It cuts at block boundaries.
func (epochs Epochs) Comparable(r Range) Ranges {
	const keptBlocks = 128
	var interior Ranges
	for _, gap := range epochs.Skipped() {
		interior = interior.Add(Range{First: (BlockOf(gap.First) + keptBlocks).Range().First, Last: (gap.Last - 1) / BlockSize * BlockSize})
	}
	return interior.Without(r)
}

// Between returns the number of offsets in (after, last], excluding the gaps between epochs.
func (epochs Epochs) Between(after, last Offset) uint64 {
	return epochs.Skipped().Without(Range{First: after + 1, Last: last}).Len()
}

// Extends reports whether older is a prefix of epochs.
func (epochs Epochs) Extends(older Epochs) bool {
	if len(older) > len(epochs) {
		return false
	}
	for i := range older {
		if epochs[i] != older[i] {
			return false
		}
	}
	return true
}

// Validate returns an error wrapping ErrEpochs if the table is inconsistent.
func (epochs Epochs) Validate() error {
	if len(epochs) == 0 {
		return fmt.Errorf("%w: it is empty", ErrEpochs)
	}
	for i, e := range epochs {
		if e.Number == 0 || e.First == 0 || e.First <= e.PrevEnd {
			return fmt.Errorf("%w: epoch %d begins at %d, and the previous one ends at %d", ErrEpochs, e.Number, e.First, e.PrevEnd)
		}
		if i > 0 && (e.Number <= epochs[i-1].Number || e.PrevEnd+1 < epochs[i-1].First) {
			return fmt.Errorf("%w: epoch %d does not follow epoch %d", ErrEpochs, e.Number, epochs[i-1].Number)
		}
		if e.Generation > 0 && e.Generation <= epochs[:i].Generation() {
			return fmt.Errorf("%w: epoch %d goes back to generation %d", ErrEpochs, e.Number, e.Generation)
		}
	}
	return nil
}

// Describe formats the table for an operator, as in "[1 at offsets 1…20, 2 from offset 500]".
func (epochs Epochs) Describe() string {
	parts := make([]string, len(epochs))
	for i, e := range epochs {
		switch {
		case i == len(epochs)-1:
			parts[i] = fmt.Sprintf("%d from offset %d", e.Number, e.First)
		case epochs[i+1].PrevEnd < e.First:
			parts[i] = fmt.Sprintf("%d empty at offset %d", e.Number, e.First)
		default:
			parts[i] = fmt.Sprintf("%d at offsets %s", e.Number, Range{First: e.First, Last: epochs[i+1].PrevEnd})
		}
		if e.Generation > 0 {
			parts[i] += fmt.Sprintf(" with queue layout %d", e.Generation)
		}
	}
	return "[" + strings.Join(parts, ", ") + "]"
}

// String formats the table for a log's metadata, as comma-separated "number:prevEnd:first". An epoch that starts a
// generation has the suffix ":generation:queues:sole".
func (epochs Epochs) String() string {
	parts := make([]string, len(epochs))
	for i, e := range epochs {
		parts[i] = fmt.Sprintf("%d:%d:%d", e.Number, e.PrevEnd, e.First)
		if e.Generation > 0 {
			sole := 0
			if e.Sole {
				sole = 1
			}
			parts[i] += fmt.Sprintf(":%d:%d:%d", e.Generation, e.Queues, sole)
		}
	}
	return strings.Join(parts, ",")
}

// ParseEpochs parses the output of String. The error wraps ErrEpochs.
func ParseEpochs(text string) (Epochs, error) {
	var table Epochs
	for part := range strings.SplitSeq(text, ",") {
		fields := strings.Split(part, ":")
		if len(fields) != 3 && len(fields) != 6 {
			return nil, fmt.Errorf("%w: %q is not number:prevEnd:first", ErrEpochs, part)
		}
		var numbers [6]uint64
		for i, f := range fields {
			n, err := strconv.ParseUint(f, 10, 64)
			if err != nil {
				return nil, fmt.Errorf("%w: %q: %w", ErrEpochs, part, err)
			}
			numbers[i] = n
		}
		lacksGeneration := len(fields) == 6 && numbers[3] == 0
		if lacksGeneration || numbers[4] > MaxQueues || numbers[5] > 1 {
			return nil, fmt.Errorf("%w: %q has an invalid queue layout", ErrEpochs, part)
		}
		table = append(table, Epoch{
			Number: numbers[0], PrevEnd: Offset(numbers[1]), First: Offset(numbers[2]),
			Generation: numbers[3], Queues: numbers[4], Sole: numbers[5] == 1,
		})
	}
	return table, table.Validate()
}
