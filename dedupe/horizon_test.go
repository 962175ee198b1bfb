package dedupe

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"
	"pgregory.net/rapid"

	"geomq/geo"
)

var (
	noon       = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	atEast     = geo.CommitLog{Log: "ORDERS", Origin: "us-east", Queue: geo.SoleQueue}
	atWest     = geo.CommitLog{Log: "ORDERS", Origin: "eu-west", Queue: geo.SoleQueue}
	atSouth    = geo.CommitLog{Log: "ORDERS", Origin: "ap-south", Queue: geo.SoleQueue}
	allOrigins = []geo.CommitLog{atEast, atWest, atSouth}
)

// keyOf returns a deterministic UUIDv7 for t and n.
func keyOf(t time.Time, n int) string {
	var id uuid.UUID
	ms := t.UnixMilli()
	for i := range 6 {
		id[i] = byte(ms >> (40 - 8*i))
	}
	id[6], id[8] = 0x70, 0x80
	id[14], id[15] = byte(n>>8), byte(n)
	return id.String()
}

// testReader is a region's copy of some logs, with a Horizon.
type testReader struct {
	logs    map[geo.CommitLog][]Copy
	horizon *Horizon
	read    int // entries that were read again
}

func newTestReader(cfg HorizonConfig) *testReader {
	return &testReader{logs: map[geo.CommitLog][]Copy{}, horizon: NewHorizon(cfg)}
}

// store appends an entry to its log.
func (s *testReader) store(log geo.CommitLog, key string, stored time.Time) Copy {
	c := Copy{Place: Place{Log: log, Offset: geo.Offset(len(s.logs[log]) + 1)}, Key: key, Stored: stored}
	s.logs[log] = append(s.logs[log], c)
	return c
}

func (s *testReader) evaluate(c Copy) Finding {
	f := s.horizon.Classify(c)
	for ; f.Verdict == Forgotten; f = s.horizon.Classify(c) {
		for _, span := range f.Read {
			for o := span.First; o <= span.Last; o++ {
				s.horizon.Recall(s.logs[span.Log][o-1])
				s.read++
			}
		}
		s.horizon.Recalled()
	}
	return f
}

// restart keeps only the saved Trails.
func (s *testReader) restart(t interface{ Fatal(...any) }) {
	next := NewHorizon(s.horizon.cfg)
	next.span = s.horizon.span
	for log := range s.logs {
		saved, err := ParseTrail(s.horizon.Trail(log).String())
		if err != nil {
			t.Fatal(err)
		}
		next.Resume(log, saved)
	}
	s.horizon = next
}

// The oracle remembers every key. Region and producer clocks are hours apart, memory holds few keys, and the reader
// restarts at random.
func TestHorizonAcceptsEachKeyOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newTestReader(HorizonConfig{Room: rapid.IntRange(1, 60).Draw(t, "room")})
		s.horizon.span = uint64(rapid.IntRange(1, 5).Draw(t, "stretch"))
		wrong := map[geo.CommitLog]time.Duration{}
		for _, log := range allOrigins {
			wrong[log] = time.Duration(rapid.IntRange(-90, 90).Draw(t, "clock")) * time.Minute
		}
		keys, now := []string{}, noon
		for range rapid.IntRange(1, 300).Draw(t, "entries") {
			now = now.Add(time.Duration(rapid.IntRange(0, 100).Draw(t, "pause")) * time.Second)
			key := ""
			switch pick := rapid.IntRange(0, 9).Draw(t, "key"); {
			case pick < 5:
				key = keyOf(now.Add(time.Duration(rapid.SampledFrom([]int{0, 0, 0, -60, 60}).Draw(t, "producer"))*time.Minute), len(keys))
			case pick < 9 && len(keys) > 0:
				key = rapid.SampledFrom(keys).Draw(t, "again")
			}
			keys = append(keys, key)
			log := rapid.SampledFrom(allOrigins).Draw(t, "log")
			s.store(log, key, now.Add(wrong[log]))
		}
		next, seen := map[geo.CommitLog]int{}, map[string]bool{}
		for left := len(keys); left > 0; left-- {
			open := []geo.CommitLog{}
			for _, log := range allOrigins {
				if next[log] < len(s.logs[log]) {
					open = append(open, log)
				}
			}
			log := rapid.SampledFrom(open).Draw(t, "next")
			if rapid.IntRange(0, 20).Draw(t, "restart") == 0 {
				s.restart(t)
			}
			c := s.logs[log][next[log]]
			next[log]++
			f := s.evaluate(c)
			if known := c.Key != "" && seen[c.Key]; (f.Verdict == Repeat) != known && !f.Unsure {
				t.Fatalf("%s %d, key %q: %s, known before: %v", c.Log, c.Offset, c.Key, f.Verdict, known)
			}
			seen[c.Key] = true
			if again := s.evaluate(c); again.Verdict != Resend {
				t.Fatalf("classified again: %s", again.Verdict)
			}
		}
	})
}

// us-east, whose clock is an hour off, stores a message and fails before replicating it. The producer retries in
// eu-west. The original arrives when us-east returns.
func TestUUIDDuplicateAfterTwoHours(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("-short: a single goroutine has no races")
	}
	for _, off := range []time.Duration{0, time.Hour, -time.Hour} {
		for _, restarts := range []bool{false, true} {
			s := newTestReader(HorizonConfig{Room: 500})
			s.horizon.span /= 10 // the test is scaled down by ten
			lost := keyOf(noon.Add(off), 1)
			if f := s.evaluate(s.store(atWest, lost, noon.Add(3*time.Second))); f.Verdict != Fresh {
				t.Fatalf("the retry: %s", f.Verdict)
			}
			for n := range 20_000 {
				at := noon.Add(time.Duration(n) * 360 * time.Millisecond)
				if f := s.evaluate(s.store(atWest, keyOf(at, 2+n), at)); f.Verdict != Fresh || f.Unsure {
					t.Fatalf("entry %d of eu-west: %+v", n, f)
				}
			}
			if restarts {
				s.restart(t)
			}
			before := s.read
			f := s.evaluate(s.store(atEast, lost, noon.Add(off)))
			if f.Verdict != Repeat {
				t.Errorf("clock off by %s: the first copy is %s", off, f.Verdict)
			}
			if again := s.read - before; again > 6_000 {
				t.Errorf("clock off by %s: %d entries were read again", off, again)
			}
		}
	}
}

// Keys without a timestamp are compared within Spread of the origin's time.
func TestKeysWithoutATime(t *testing.T) {
	s := newTestReader(HorizonConfig{Spread: 10 * time.Minute})
	for i, step := range []struct {
		log  geo.CommitLog
		key  string
		at   time.Duration
		want Class
	}{
		{atWest, "order-1", 0, Fresh},
		{atEast, "order-1", -10 * time.Minute, Repeat},
		{atSouth, "order-1", 10 * time.Minute, Repeat},
		{atSouth, "", 10 * time.Minute, Fresh},
		{atSouth, "", 10 * time.Minute, Fresh},
		{atSouth, "", 0, Resend}, // marks a restart
		{atSouth, "order-1", 15 * time.Minute, Repeat},
		{atSouth, "order-1", 4 * time.Hour, Fresh}, // beyond Spread
	} {
		if step.want == Resend {
			s.restart(t)
			continue
		}
		if f := s.evaluate(s.store(step.log, step.key, noon.Add(step.at))); f.Verdict != step.want {
			t.Errorf("step %d: %s, want %s", i, f.Verdict, step.want)
		}
	}
}

// Duplicates that are close in time are still detected.
func TestSpreadShrinksWhenMemoryIsFull(t *testing.T) {
	s := newTestReader(HorizonConfig{Room: 100})
	for n := range 3000 { // 60 in a minute, of which five are needed at a time
		at := noon.Add(time.Duration(n) * time.Second)
		if f := s.evaluate(s.store(atWest, fmt.Sprint("order-", n), at)); f.Verdict != Fresh {
			t.Fatalf("order %d: %+v", n, f)
		}
		if n < 30 {
			continue
		}
		if f := s.evaluate(s.store(atEast, fmt.Sprint("order-", n-30), at)); f.Verdict != Repeat {
			t.Fatalf("order %d again after 30 s: %+v", n-30, f)
		}
	}
	if len(s.horizon.memory) > 100 || s.horizon.count > 100 {
		t.Errorf("%d slices and %d keys in memory", len(s.horizon.memory), s.horizon.count)
	}
}

func TestOverfullSliceIsReportedAsUnsure(t *testing.T) {
	s := newTestReader(HorizonConfig{Room: 10})
	for n := range 20 {
		f := s.evaluate(s.store(atWest, keyOf(noon, n), noon))
		if f.Verdict != Fresh || f.Unsure != (n > 10) {
			t.Errorf("key %d: %+v", n, f)
		}
	}
	if f := s.evaluate(s.store(atEast, keyOf(noon, 3), noon)); f.Verdict != Repeat {
		t.Errorf("a key within the memory limit: %s", f.Verdict)
	}
	if f := s.evaluate(s.store(atEast, keyOf(noon, 15), noon)); f.Verdict != Fresh || !f.Unsure {
		t.Errorf("a key beyond the memory limit: %+v", f)
	}
}

func TestTrailIsBoundedAndComplete(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var trail Trail
		at := map[geo.Offset]slice{}
		offset := geo.Offset(0)
		for range rapid.IntRange(0, 2000).Draw(t, "entries") {
			offset += geo.Offset(rapid.SampledFrom([]int{1, 1, 1, 50_000}).Draw(t, "step"))
			at[offset] = slice(rapid.IntRange(1, 500).Draw(t, "slice"))
			trail.add(offset, at[offset], 10)
		}
		again, err := ParseTrail(trail.String())
		if err != nil || fmt.Sprint(again) != fmt.Sprint(trail) {
			t.Fatalf("%v: %s became %s", err, trail, again)
		}
		if len(trail) > maxSteps || len(trail.String()) > 12<<10 || trail.End() != offset {
			t.Fatalf("%d steps, %d bytes, end %d", len(trail), len(trail.String()), trail.End())
		}
		for offset, s := range at {
			found := geo.Ranges{}
			for _, r := range trail.where(s) {
				found = found.Add(r)
			}
			if !found.Contains(offset) {
				t.Fatalf("offset %d with slice %d is not in %s", offset, s, trail)
			}
		}
	})
}

// A reader that starts in the middle has not seen the earlier keys.
func TestKeysBeforeStartAreUnknown(t *testing.T) {
	s := newTestReader(HorizonConfig{})
	for n := range 3 {
		s.store(atWest, keyOf(noon, n), noon)
	}
	s.evaluate(s.logs[atWest][1])
	s.restart(t)
	for n, want := range []Class{Fresh, Repeat, Fresh} {
		if f := s.evaluate(s.store(atEast, keyOf(noon, n), noon)); f.Verdict != want {
			t.Errorf("key %d: %s, want %s", n, f.Verdict, want)
		}
	}
}

func TestParseTrailRejectsInvalidInput(t *testing.T) {
	for _, text := range []string{"x", "5,5", "5,4", "5:", "5:3", "5:4-3", "5:1-2+", "5:1-99999999999999999999"} {
		if got, err := ParseTrail(text); err == nil {
			t.Errorf("%q is %v", text, got)
		}
	}
}
