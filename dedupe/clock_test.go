package dedupe

import (
	"fmt"
	"testing"
	"time"

	"geomq/geo"
)

func TestClockSkewIgnoresBacklogs(t *testing.T) {
	const fast, late = -time.Hour, 2 * time.Hour
	type span struct {
		off   time.Duration // skew of the origin's clock, as seen locally
		late  time.Duration // how long ago its first entry was stored
		lasts time.Duration // duration by the origin's clock
		pace  int           // origin time delivered per unit of local time
	}
	live := func(off time.Duration) span { return span{off: off, lasts: 3 * time.Minute, pace: 1} }
	for name, c := range map[string]struct {
		spans []span
		want  time.Duration
	}{
		"right":                           {[]span{live(0)}, 0},
		"fast":                            {[]span{live(fast)}, fast},
		"slow":                            {[]span{live(time.Hour)}, time.Hour},
		"set an hour back":                {[]span{live(fast), live(0)}, 0},
		"set an hour forward":             {[]span{live(0), live(fast)}, fast},
		"outage, then a short backlog":    {[]span{live(fast), {fast, late, 3 * time.Second, 100}}, fast},
		"outage, then a two-hour backlog": {[]span{live(fast), {fast, late, late - time.Minute, 100}}, fast},
		"outage, then recovery":           {[]span{live(fast), {fast, late, late, 100}, live(0)}, 0},
		"two-hour backlog with a pause": {[]span{
			live(fast), {fast, late, time.Minute, 100}, {fast, late + time.Hour, time.Minute, 100},
		}, fast},
	} {
		t.Run(name, func(t *testing.T) {
			var k Clock
			now := noon
			for _, s := range c.spans {
				now = now.Add(s.late)
				from := now.Add(-s.late - s.off)
				for at := time.Duration(0); at < s.lasts; at += 100 * time.Millisecond {
					k.See(from.Add(at), now.Add(at/time.Duration(s.pace)))
				}
				now = now.Add(s.lasts / time.Duration(s.pace))
			}
			if k.off != c.want {
				t.Errorf("off by %s, not %s", k.off, c.want)
			}
		})
	}
}

// The key's time comes only from region clocks, one of which is skewed. More keys than fit in memory arrive in between.
func TestPlainKeyDuplicateAfterTwoHours(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("-short: a single goroutine has no races")
	}
	const (
		many = 20_000 // keys stored in two hours
		lost = many / 24
	)
	for _, c := range []struct {
		wrong    geo.CommitLog
		off      time.Duration
		restarts bool
	}{{atEast, 0, true}, {atEast, time.Hour, true}, {atEast, -time.Hour, false}, {atWest, time.Hour, false}, {atWest, -time.Hour, true}} {
		t.Run(fmt.Sprintf("%s off by %s, restarts %v", c.wrong.Origin, c.off, c.restarts), func(t *testing.T) {
			s := newTestReader(HorizonConfig{Room: 5_000})
			s.horizon.span /= 10 // the test is scaled down by ten
			publish := func(log geo.CommitLog, n int, at, here time.Time) Finding {
				if log == c.wrong {
					at = at.Add(c.off)
				}
				s.store(log, fmt.Sprint("order-", n), at)
				stored := &s.logs[log][len(s.logs[log])-1]
				stored.Here = here
				return s.evaluate(*stored)
			}
			when := func(n int) time.Time { return noon.Add(time.Duration(n) * 2 * time.Hour / many) }
			for n := range many {
				log := allOrigins[n%3]
				if log == atEast && n > lost {
					log = atWest // us-east is lost
				}
				if f := publish(log, n, when(n), when(n)); f.Verdict != Fresh || f.Unsure {
					t.Fatalf("entry %d: %+v", n, f)
				}
			}
			if c.restarts {
				s.restart(t)
			}
			before := s.read
			for n := lost; n < lost+100; n++ { // retried in other regions seconds later
				if f := publish(atEast, n, when(n).Add(-2*time.Second), when(many)); f.Verdict != Repeat {
					t.Fatalf("first copy %d: %s", n, f.Verdict)
				}
			}
			if again := s.read - before; again > many/2 {
				t.Errorf("%d entries were read again", again)
			}
		})
	}
}
