package importer

import (
	"fmt"
	"time"

	"geomq/geo"
)

// Cause is the reason why a line was skipped.
type Cause string

// The causes.
const (
	NotAnObject Cause = "not a JSON object"
	TooLong     Cause = "too long"
	NoKey       Cause = "no key"
	// Damaged is truncated or corrupt gzip data. Nothing after it can be read, so it is always the last line.
	Damaged Cause = "damaged gzip"
	// Broken is any other truncated or corrupt input. Nothing after it can be read either.
	Broken Cause = "broken off"
	// NotUTF8 is a line in another encoding. The other lines probably are too, so it ends the run regardless of
	// Config.OnError.
	NotUTF8 Cause = "not UTF-8"
	// NoRow is a CSV row that does not match the header.
	NoRow Cause = "not a row of the table"
	// Refused is a line that the log rejected.
	Refused Cause = "refused by the log"
)

// Fault is one malformed line.
type Fault struct {
	// Line counts from 1. For arrays, indented objects and CSV it is the line on which the object starts, or the next
	// unused number.
	Line   int
	Cause  Cause
	Detail string
}

// String formats the fault as "line 12: no key: …".
func (f Fault) String() string { return fmt.Sprintf("line %d: %s: %s", f.Line, f.Cause, f.Detail) }

// Moved describes a line that the log has under the subject Is, while this run would use Wanted.
type Moved struct {
	Line       int
	Is, Wanted string
}

// Result summarizes a run. After a complete run, Lines = Published + AlreadyThere + Blank + the sum of Skipped.
type Result struct {
	// Stream is the log's stream or, if it has several queues, their common name, such as ORDERS@us-east.
	Stream string
	// Lines counts the processed lines, starting at FromLine.
	Lines int
	// Published counts the lines that this run stored.
	Published int
	// AlreadyThere counts the lines that the log had before this run.
	AlreadyThere int
	// Moved is the first of those that is stored under a different subject, because the file was imported with another
	// topic or key. It is nil if none was found.
	Moved   *Moved
	Blank   int
	Skipped map[Cause]int
	// Faults holds the first few of the skipped lines.
	Faults []Fault
	// Resent counts retransmissions. Recognised counts the lines whose first acknowledgement was lost, and that a
	// search or the log's deduplication then found to be stored.
	Resent, Recognised int
	// Reordered counts the lines that were stored after a later line with the same subject.
	Reordered int
	// Bytes is the sum of the published lines' lengths.
	Bytes   int64
	Elapsed time.Duration
	// FirstOffset and LastOffset are the lowest and highest acknowledged offsets, or 0 if there are none or the log has
	// several queues. Other publishers' messages may lie between them.
	FirstOffset, LastOffset geo.Offset
	// NextLine is the first unprocessed line.
	NextLine int
}

// SkippedLines is the sum of Skipped.
func (r *Result) SkippedLines() int {
	sum := 0
	for _, n := range r.Skipped {
		sum += n
	}
	return sum
}

// Truncated reports whether the input is truncated or corrupt, so that NextLine and later lines could not be read.
func (r *Result) Truncated() bool { return r.Skipped[Damaged]+r.Skipped[Broken] > 0 }

// Acknowledged returns the number of lines known to be in the log.
func (r *Result) Acknowledged() int { return r.Published + r.AlreadyThere }

func (r *Result) fault(f Fault, limit int) {
	r.Lines++
	r.Skipped[f.Cause]++
	if len(r.Faults) < limit {
		r.Faults = append(r.Faults, f)
	}
}

// span extends the range of acknowledged offsets to include o.
func (r *Result) span(o geo.Offset) {
	if r.FirstOffset == 0 || o < r.FirstOffset {
		r.FirstOffset = o
	}
	r.LastOffset = max(r.LastOffset, o)
}

// Phase is a phase of a run.
type Phase string

// The phases, in order.
const (
	// Reading is the first pass over the file, which computes its digest.
	Reading Phase = "reading"
	// Searching scans the log for the file's lines. Done and Total are offsets in this phase.
	Searching Phase = "searching"
	// Publishing sends the lines.
	Publishing Phase = "publishing"
)

// Progress describes the state of a run.
type Progress struct {
	Phase Phase
	// Done and Total are bytes of the raw input, or offsets of the log in phase Searching. Total is 0 if unknown.
	Done, Total int64
	// Lines is the number of processed lines, and Rate the number per second.
	Lines int
	Rate  float64
	// Waiting is how long the run has been stalled, and Trouble is the cause. Both are zero while it makes progress.
	Waiting time.Duration
	Trouble error
}
