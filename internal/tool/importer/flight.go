package importer

import (
	"time"

	"geomq/geo"
)

// pendingLine is a line that has been read but is not yet settled, meaning acknowledged, found in the log, or
// permanently rejected.
type pendingLine struct {
	serial  int64
	line    int
	subject string
	key     string
	body    []byte
	// afterOffset is an offset that every copy of the line must come after.
	afterOffset geo.Offset
	// absentAt is the last time at which the line was known not to be in the log: its first send, or the last search.
	absentAt time.Time
	sends    int
	// attempt is the attempt that last sent the line, or 0.
	attempt int64
	refused bool // whether that attempt was rejected
	// maybeStored is set if that rejection leaves the outcome unknown.
	maybeStored bool
	settled     bool
	// overtaken is set if a later line with the same subject is settled.
	overtaken bool
}

// flight holds the pending lines in order. It is a pure data structure. Lines are removed only from the front, so a
// settled line remains until all earlier ones are settled.
type flight struct {
	lines []*pendingLine
	// base is the serial of lines[0]. Serials are consecutive.
	base int64
	// lines[:next] were sent in this attempt or are settled.
	next    int
	attempt int64
	// outstanding counts the lines sent in this attempt that have no reply.
	outstanding int
	bytes       int
}

func newFlight() *flight { return &flight{attempt: 1} }

func (f *flight) len() int { return len(f.lines) }

// unsent returns an upper bound for the lines that this attempt has yet to send.
func (f *flight) unsent() int { return len(f.lines) - f.next }

func (f *flight) add(line int, subject string, body []byte) *pendingLine {
	p := &pendingLine{serial: f.base + int64(len(f.lines)), line: line, subject: subject, body: body}
	f.lines = append(f.lines, p)
	f.bytes += len(body)
	return p
}

// peek returns the next line to send in this attempt, or nil.
func (f *flight) peek() *pendingLine {
	for f.next < len(f.lines) && f.lines[f.next].settled {
		f.next++
	}
	if f.next == len(f.lines) {
		return nil
	}
	return f.lines[f.next]
}

// sent records that the line from peek was sent at now, when the log's highest known offset was end.
func (f *flight) sent(now time.Time, end geo.Offset) {
	p := f.lines[f.next]
	if p.sends == 0 {
		p.absentAt, p.afterOffset = now, end
	}
	p.sends++
	p.attempt, p.refused = f.attempt, false
	f.next++
	f.outstanding++
}

// find returns the unsettled line with the given serial, or nil.
func (f *flight) find(serial int64) *pendingLine {
	i := serial - f.base
	if i < 0 || i >= int64(len(f.lines)) || f.lines[i].settled {
		return nil
	}
	return f.lines[i]
}

// settle marks a line as settled, regardless of the attempt that the reply belongs to.
func (f *flight) settle(p *pendingLine) {
	if p.attempt == f.attempt && !p.refused {
		f.outstanding--
	}
	p.settled = true
	f.bytes -= len(p.body)
	p.body = nil
	f.drop()
}

// drop removes the settled lines from the front.
func (f *flight) drop() {
	n := 0
	for n < len(f.lines) && f.lines[n].settled {
		f.lines[n] = nil
		n++
	}
	f.lines = f.lines[n:]
	f.base += int64(n)
	f.next = max(f.next-n, 0)
}

// refuse records that the log rejected a line. It ignores replies to earlier attempts, and returns false for them.
func (f *flight) refuse(p *pendingLine, attempt int64) bool {
	if attempt != f.attempt || p.attempt != attempt || p.refused {
		return false
	}
	p.refused = true
	f.outstanding--
	return true
}

// rewind starts a new attempt at the first unsettled line.
func (f *flight) rewind() {
	f.next, f.outstanding = 0, 0
	f.attempt++
	passed := map[string]bool{}
	for i := len(f.lines) - 1; i >= 0; i-- {
		p := f.lines[i]
		if p.settled {
			passed[p.subject] = true
		} else if passed[p.subject] {
			p.overtaken = true
		}
	}
}

// needsSearch reports whether the next line may have been stored before dedupeCutoff, in which case the log would no
// longer deduplicate it.
func (f *flight) needsSearch(dedupeCutoff time.Time) bool {
	p := f.peek()
	return p != nil && p.sends > 0 && p.absentAt.Before(dedupeCutoff)
}

// requireSearch makes needsSearch true for the lines of this attempt that may have been stored.
func (f *flight) requireSearch() {
	for _, p := range f.lines {
		if p.attempt == f.attempt && (!p.refused || p.maybeStored) {
			p.absentAt = time.Time{}
		}
	}
}

// first returns the first unsettled line, or nil.
func (f *flight) first() *pendingLine {
	if len(f.lines) == 0 {
		return nil
	}
	return f.lines[0]
}

// searched records that a search starting at the given time covered all unsettled lines that were sent.
func (f *flight) searched(at time.Time) {
	for _, p := range f.lines {
		if p.sends > 0 {
			p.absentAt = at
		}
	}
}

// afterOffset returns an offset that all copies of unsettled lines come after.
func (f *flight) afterOffset() geo.Offset {
	if p := f.first(); p != nil {
		return p.afterOffset
	}
	return 0
}

// openLine returns the unsettled line with the given number, or nil.
func (f *flight) openLine(line int) *pendingLine {
	low, high := 0, len(f.lines)
	for low < high {
		if mid := (low + high) / 2; f.lines[mid].line < line {
			low = mid + 1
		} else {
			high = mid
		}
	}
	if low == len(f.lines) || f.lines[low].line != line || f.lines[low].settled {
		return nil
	}
	return f.lines[low]
}
