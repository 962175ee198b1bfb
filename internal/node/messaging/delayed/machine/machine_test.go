package machine

import (
	"errors"
	"runtime"
	"slices"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/schedule"
)

var noon = time.Date(2026, 12, 24, 12, 0, 0, 0, time.UTC)

// reader is a Machine that reads a single log, that of us-east.
type reader struct {
	Machine
	t  *testing.T
	at geo.Offset
}

func (r *reader) hold(due time.Duration, half bool) Position {
	r.at++
	r.Take("us-east", r.at, Record{Kind: schedule.Hold, Due: noon.Add(due), Half: half})
	return Position{"us-east", r.at}
}

func (r *reader) write(after time.Duration, w schedule.Kind, places ...Position) {
	r.at++
	said := NewRecord(w, places...)
	said.At = noon.Add(after)
	r.Take("us-east", r.at, said)
}

func (r *reader) due(after time.Duration, want ...Task) {
	r.t.Helper()
	if got := r.Due(noon.Add(after), "us-east", 10); !slices.Equal(got, want) {
		r.t.Errorf("after %s %v is due, not %v", after, got, want)
	}
}

func TestMessagesAreDueInTheOrderOfTheirTimes(t *testing.T) {
	r := &reader{t: t}
	late, soon, same := r.hold(time.Hour, false), r.hold(time.Minute, false), r.hold(time.Minute, false)
	r.due(time.Second)
	if at, ok := r.Next("us-east"); !ok || !at.Equal(noon.Add(time.Minute)) {
		t.Errorf("the next one is due at %s, %v", at, ok)
	}
	r.due(time.Minute, Task{soon, schedule.Sent}, Task{same, schedule.Sent})
	r.due(time.Minute)
	r.Again(same, noon.Add(2*time.Minute)) // it could not be published
	r.write(time.Minute, schedule.Sent, soon)
	r.due(time.Minute)
	r.due(time.Hour, Task{same, schedule.Sent}, Task{late, schedule.Sent})
	r.write(time.Hour, schedule.Sent, same, late)
	if n := r.Count("us-east"); n != 0 {
		t.Errorf("%d messages wait", n)
	}
}

func TestFirstDecisionWins(t *testing.T) {
	r := &reader{t: t}
	commits, drops, recalled := r.hold(FirstCheckDelay, true), r.hold(FirstCheckDelay, true), r.hold(time.Hour, false)
	r.write(0, schedule.Commit, commits)
	r.write(0, schedule.Drop, commits, drops, recalled)
	r.write(0, schedule.Commit, drops)
	r.due(0, Task{commits, schedule.Sent}, Task{drops, schedule.Dropped}, Task{recalled, schedule.Dropped})
	sent := r.hold(0, false)
	r.due(0, Task{sent, schedule.Sent})
	r.write(0, schedule.Drop, sent) // already dispatched
	r.due(time.Hour)
	r.Again(sent, noon) // the publish failed
	r.due(0, Task{sent, schedule.Dropped})
}

func TestTransactionChecksRepeatUntilAnswered(t *testing.T) {
	r := &reader{t: t}
	silent, answers := r.hold(FirstCheckDelay, true), r.hold(FirstCheckDelay, true)
	r.due(FirstCheckDelay - time.Millisecond)
	r.due(FirstCheckDelay, Task{silent, schedule.Check}, Task{answers, schedule.Check})
	r.write(FirstCheckDelay, schedule.Commit, answers) // concurrent with the query
	r.write(FirstCheckDelay, schedule.Check, silent, answers)
	r.due(FirstCheckDelay, Task{answers, schedule.Sent})
	at := FirstCheckDelay
	for range MaxChecks - 1 {
		at += CheckInterval
		r.due(at - time.Millisecond)
		r.due(at, Task{silent, schedule.Check})
		r.write(at, schedule.Check, silent)
	}
	r.due(at+CheckInterval, Task{silent, schedule.Lapsed})
}

// TestLogsAreReadInAnyOrder checks that a decision may be read before its message.
func TestLogsAreReadInAnyOrder(t *testing.T) {
	var m Machine
	places := []Position{{"us-east", 1}, {"us-east", 2}, {"us-east", 3}}
	m.Take("eu-west", 1, NewRecord(schedule.Drop, places[0], places[1]))
	m.Take("eu-west", 2, NewRecord(schedule.Commit, places[0], places[1], places[2]))
	m.Take("eu-west", 3, NewRecord(schedule.Sent, places[1]))
	for _, p := range places {
		m.Take(p.Origin, p.Offset, Record{Kind: schedule.Hold, Due: noon, Half: true})
		m.Take(p.Origin, p.Offset, Record{Kind: schedule.Hold, Due: noon, Half: true}) // read again
	}
	if got, want := m.Due(noon, "us-east", 9), []Task{{places[0], schedule.Dropped}, {places[2], schedule.Sent}}; !slices.Equal(got, want) {
		t.Errorf("%v is due, not %v", got, want)
	}
	if len(m.early) > 0 {
		t.Errorf("%v is remembered", m.early)
	}
}

// TestLookupsCreateNoState matters because clients may name any region.
func TestLookupsCreateNoState(t *testing.T) {
	var m Machine
	if _, waits := m.Find(Position{"nowhere", 1}); waits || m.Read("nowhere") != 0 || len(m.origins) > 0 {
		t.Errorf("state was created for unknown regions: %v", m.origins)
	}
}

func TestParsePosition(t *testing.T) {
	for _, text := range []string{"us-east/17", "SHOP-LATER@us-east/17"} {
		if p, err := ParsePosition(text, "SHOP-LATER"); err != nil || p != (Position{"us-east", 17}) {
			t.Errorf("%s: %v, %v", text, p, err)
		}
	}
	for _, text := range []string{"", "17", "us-east", "us-east/0", "us-east/x", "SHOP@us-east/17", "us east/17", "@/1"} {
		if p, err := ParsePosition(text, "SHOP-LATER"); !errors.Is(err, ErrPosition) {
			t.Errorf("%q: %v, %v", text, p, err)
		}
	}
}

func TestPendingMessagesUseLittleMemory(t *testing.T) {
	const n = 100_000
	var m Machine
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	for i := range n {
		m.Take("us-east", geo.Offset(i+1), Record{Kind: schedule.Hold, Due: noon.Add(time.Duration(i*7919%n) * time.Millisecond)})
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	if each := (after.HeapAlloc - before.HeapAlloc) / n; each > 50 {
		t.Errorf("each takes %d bytes", each)
	}
	last := Task{}
	for i := range n {
		due := m.Due(noon.Add(time.Duration(i)*time.Millisecond), "us-east", 2)
		if len(due) != 1 {
			t.Fatalf("after %d ms %v is due", i, due)
		}
		last = due[0]
		m.Take("eu-west", geo.Offset(i+1), Record{Kind: schedule.Sent, Messages: map[geo.Region][]geo.Offset{"us-east": {last.Offset}}})
	}
	if m.Count("us-east") != 0 || cap(m.origin("us-east").slots)+cap(m.origin("us-east").timers) > 10_000 {
		t.Errorf("%d messages are pending after %v", m.Count("us-east"), last)
	}
}

// BenchmarkFourMillionWait reports the memory used by four million pending messages.
//
//	go test -run - -bench FourMillion -benchtime 1x ./internal/node/messaging/delayed/machine
func BenchmarkFourMillionWait(b *testing.B) {
	var before, after runtime.MemStats
	for b.Loop() {
		var m Machine
		runtime.GC()
		runtime.ReadMemStats(&before)
		for i := range 4_000_000 {
			m.Take("us-east", geo.Offset(i+1), Record{Kind: schedule.Hold, Fingerprint: Fingerprint(i + 1), Due: noon.Add(time.Duration(i*7919%4_000_000) * time.Millisecond)})
		}
		runtime.GC()
		runtime.ReadMemStats(&after)
		b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/1e6, "MB")
		runtime.KeepAlive(&m)
	}
}
