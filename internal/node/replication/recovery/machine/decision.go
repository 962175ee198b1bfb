package machine

import (
	"time"

	"geomq/geo"
)

// Decision is the caller's next action. Exactly one applies at a time.
type Decision interface {
	// String describes the decision for operators: what happened to which log, what it waits for, and what they can do.
	String() string
}

type (
	// Wait means to keep querying the regions in For, until one responds or Until has elapsed since the Machine was
	// created. Until is 0 if there is no limit.
	Wait struct {
		Until time.Duration
		For   []geo.Region
		// NoRecord is set if nothing says where the log ended. An Override ends such a wait.
		NoRecord bool
		description
	}
	// Compare means to compare the origin's entries in Range with those in Region.
	Compare struct {
		Region geo.Region
		Range  geo.Range
		description
	}
	// PullBack means to fetch entries into the origin's fenced log until it ends at Through. Entries must be on disk
	// before an epoch table that depends on them is recorded.
	PullBack struct {
		// From are the holders that have everything up to Through, in order of preference.
		From []geo.Region
		// First is the first offset to fetch. If Table is nil, it directly follows the log's end.
		//
		// Otherwise no holder has that offset any more, because retention removed everything before First. The caller
		// then empties the log (trims it to its end + 1), records Table, and skips to First−1. In this order,
		// recovery can restart after an interruption at any point. If retention has removed everything, Through is
		// First−1 and there is nothing to fetch.
		Table          geo.Epochs
		First, Through geo.Offset
		// KeepEpochs, if not 0, is the number of epochs to which the caller first cuts the log's table. The log has not reached
		// the others, and a link refuses a holder that lacks them. The next NewEpoch records them again.
		KeepEpochs int
		description
	}
	// NewEpoch means to move Retire to the ledger, record Table, and skip Skip, in this order. The log must be
	// fsynced before Table is recorded.
	NewEpoch struct {
		// Epoch is the new epoch, the last in Table. Table extends the log's current table.
		Epoch geo.Epoch
		Table geo.Epochs
		// Retire are the origin's entries that an epoch unknown to it has excluded. It is usually empty.
		Retire geo.Ranges
		// Skip are the offsets after the log's end that become holes. It may be empty.
		Skip geo.Range
		// Missing are offsets of earlier epochs that no reachable region has, and that no epoch explains. It is usually
		// empty.
		Missing geo.Ranges
		Lost    Lost
		// Used are the first of the missing offsets that are known to have had entries.
		Used geo.Ranges
		// Nowhere are the offsets in the middle of the log that this recovery wrote off. Lost includes them.
		Nowhere geo.Ranges
		// Why is the reason for the new epoch.
		Why string
		description
	}
	// Finish means to skip up to Through. An earlier recovery recorded its epoch, but was interrupted before it skipped
	// the offsets.
	Finish struct {
		Through geo.Offset
		description
	}
	// WriteOff means to record the entries at Offsets as deleted, because all regions have responded and none has them.
	// The deletions may be numbered only after every region has reported the deletions that it knows.
	WriteOff struct {
		Offsets geo.Ranges
		description
	}
	// Rebuild means to fetch the offsets Missing, which are missing in the middle of the log, from other regions. If Diverged is
	// set, that cannot be done in place: save the entries at Keep in the ledger, delete the log and its seals, and create an empty
	// one. After an interruption, either the decision is made again, or the log is gone and everything is fetched.
	Rebuild struct {
		Missing, Keep geo.Ranges
		// Diverged are the offsets at which other regions have other entries, or zero. The origin's entries there stay
		// in the ledger.
		Diverged geo.Range
		// From are the regions that have the remaining entries. They are queried again before anything is deleted.
		From []geo.Region
		description
	}
	// PutBack means to append the entries that a Rebuild saved, at their original offsets. First, the caller records
	// Table unless it is nil, and skips from the log's end to Range.
	PutBack struct {
		Table geo.Epochs
		Range geo.Range
		description
	}
	// Open means that producers may write.
	Open struct{ description }
)

// Lost bounds the number of acknowledged entries that no reachable region has.
type Lost struct {
	// Known is set if the bounds are valid. They require the origin's checkpoint.
	Known           bool
	AtLeast, AtMost uint64
}

// description is the human-readable text of a decision.
type description string

func (s description) String() string { return string(s) }
