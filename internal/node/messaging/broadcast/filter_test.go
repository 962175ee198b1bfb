package broadcast

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
)

// fakeOrigin stamps entries by a clock that is ahead of the local one.
type fakeOrigin struct {
	ahead   time.Duration
	down    bool
	asks    int
	entries []entry.Entry
}

// write returns new entries of these ages.
func (o *fakeOrigin) write(ages ...time.Duration) []entry.Entry {
	for _, age := range ages {
		o.entries = append(o.entries, entry.Entry{Offset: geo.Offset(len(o.entries) + 1), Time: time.Now().Add(o.ahead - age).UnixNano()})
	}
	return o.entries[len(o.entries)-len(ages):]
}

func (o *fakeOrigin) askAge(_ context.Context, offset geo.Offset) (time.Duration, error) {
	if o.asks++; o.down {
		return 0, errors.New("unreachable")
	}
	return time.Now().Add(o.ahead).Sub(o.entries[offset-1].When()), nil
}

func TestHistoryIsSkippedRegardlessOfClockSkew(t *testing.T) {
	for _, origin := range []*fakeOrigin{{}, {ahead: time.Hour}, {ahead: -time.Hour}, {down: true}} {
		synctest.Test(t, func(t *testing.T) {
			f := filter{askAge: origin.askAge}
			f.live(t.Context(), origin.write(2*time.Hour, time.Hour))
			live := f.live(t.Context(), origin.write(time.Minute, MaxAge+time.Second, MaxAge-time.Second, 0))
			if len(live) != 2 || live[0].Offset != 5 || f.skipped != 4 || origin.asks != 1 {
				t.Errorf("clock %v ahead: selected %v and skipped %d after %d requests", origin.ahead, live, f.skipped, origin.asks)
			}
		})
	}
}

func TestClockIsMeasuredAgainOnlyAfterAStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		origin := &fakeOrigin{}
		f := filter{askAge: origin.askAge}
		for _, origin.ahead = range []time.Duration{0, 0, 0, -time.Hour, -time.Hour} {
			if len(f.live(t.Context(), origin.write(0))) != 1 {
				t.Errorf("a new entry is skipped with the clock %v ahead", origin.ahead)
			}
			time.Sleep(time.Minute)
		}
		if origin.asks != 2 {
			t.Errorf("the origin was queried %d times, want 2", origin.asks)
		}
	})
}

func TestRefetchedEntriesAreNotRepeated(t *testing.T) {
	var f filter
	origin := &fakeOrigin{}
	f.live(t.Context(), origin.write(0, 0))
	origin.write(0)
	if live := f.live(t.Context(), origin.entries); len(live) != 1 || live[0].Offset != 3 || f.skipped != 0 {
		t.Errorf("selected %v and skipped %d, want only offset 3", live, f.skipped)
	}
}
