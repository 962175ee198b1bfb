package importer

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"geomq/geo"
)

// simpleLog models a log that deduplicates by ID, like JetStream.
type simpleLog struct {
	at    map[int]geo.Offset
	order []int
}

func (l *simpleLog) take(line int) (geo.Offset, bool) {
	if offset, imported := l.at[line]; imported {
		return offset, true
	}
	l.order = append(l.order, line)
	l.at[line] = geo.Offset(len(l.order))
	return l.at[line], false
}

// Connections lose a suffix of what was sent. Each line must still be stored once and in order, and the flight must
// drain.
func TestInFlightWindowKeepsOrderAfterTailLoss(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f, log := newFlight(), &simpleLog{at: map[int]geo.Offset{}}
		total := rapid.IntRange(1, 60).Draw(t, "lines")
		read := 0
		for steps := 0; read < total || f.len() > 0; steps++ {
			for read < total && f.len() < 8 {
				read++
				f.add(read, "s", []byte("body"))
			}
			var out []*pendingLine
			for p := f.peek(); p != nil; p = f.peek() {
				f.sent(time.Unix(int64(steps), 0), geo.Offset(len(log.order)))
				out = append(out, p)
			}
			arrive := rapid.IntRange(0, len(out)).Draw(t, "arrive")
			for i, p := range out[:arrive] {
				offset, _ := log.take(p.line)
				if p.afterOffset >= offset {
					t.Fatalf("line %d is at %d, not after %d", p.line, offset, p.afterOffset)
				}
				if rapid.IntRange(0, 3).Draw(t, "lost") > 0 || i == 0 {
					f.settle(p)
				}
			}
			f.rewind()
		}
		for i, line := range log.order {
			if line != i+1 {
				t.Fatalf("the log holds line %d at offset %d", line, i+1)
			}
		}
		if f.outstanding != 0 || f.bytes != 0 || len(log.order) != total {
			t.Fatalf("left: %d out, %d bytes; %d of %d lines", f.outstanding, f.bytes, len(log.order), total)
		}
	})
}

// sendLines sends lines 1 to n with subjects "s1", "s2", "s1", …
func sendLines(n int) (*flight, []*pendingLine) {
	f := newFlight()
	var sent []*pendingLine
	for line := 1; line <= n; line++ {
		f.add(line, fmt.Sprintf("s%d", 2-line%2), []byte{byte(line)})
		sent = append(sent, f.peek())
		f.sent(time.Unix(0, 0), 0)
	}
	return f, sent
}

func TestInFlightWindowDetectsReorderedLines(t *testing.T) {
	f, sent := sendLines(6)
	f.settle(sent[0])
	f.refuse(sent[1], f.attempt) // s2
	f.refuse(sent[2], f.attempt) // s1
	f.settle(sent[5])            // s2
	f.rewind()
	if !sent[1].overtaken || !sent[3].overtaken || sent[2].overtaken || sent[4].overtaken {
		t.Fatalf("overtaken: %v %v %v %v", sent[1].overtaken, sent[2].overtaken, sent[3].overtaken, sent[4].overtaken)
	}
	if got := f.peek(); got != sent[1] {
		t.Fatalf("resumes at line %d", got.line)
	}
}

func TestRepliesToAnEarlierAttempt(t *testing.T) {
	f, sent := sendLines(3)
	f.rewind()
	f.sent(time.Unix(1, 0), 0) // line 1 again
	if f.refuse(sent[0], 1) {
		t.Fatal("a stale rejection took effect")
	}
	f.settle(sent[1]) // a stale acknowledgement is still valid
	if f.outstanding != 1 || f.peek() != sent[2] {
		t.Fatalf("%d out, next %+v", f.outstanding, f.peek())
	}
	if f.find(sent[1].serial) != nil || f.openLine(2) != nil || f.openLine(3) != sent[2] || f.openLine(4) != nil {
		t.Fatal("a settled line is found, or an open one is not")
	}
	f.settle(sent[0])
	if f.outstanding != 0 || f.len() != 1 || f.find(sent[0].serial) != nil {
		t.Fatalf("%d out, %d open", f.outstanding, f.len())
	}
}

func TestOnlyOldSendsNeedASearch(t *testing.T) {
	f, sent := sendLines(1)
	f.add(2, "s", nil)
	if f.needsSearch(time.Unix(100, 0)) {
		t.Fatal("an unsent line needs a search")
	}
	f.rewind()
	if f.needsSearch(time.Unix(0, 0)) || !f.needsSearch(time.Unix(0, 1)) {
		t.Fatal("the need for a search does not depend on the send time")
	}
	f.searched(time.Unix(50, 0))
	if f.needsSearch(time.Unix(50, 0)) || !f.needsSearch(time.Unix(51, 0)) {
		t.Fatal("a search did not update the time")
	}
	f.settle(sent[0])
	if f.afterOffset() != 0 || f.needsSearch(time.Unix(100, 0)) {
		t.Fatal("an unsent line needs a search after a search")
	}
}
