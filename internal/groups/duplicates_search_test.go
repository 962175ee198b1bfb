package groups

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// At thousands of messages per second there is no time to scan minutes of them, and producers resend within seconds.
func TestNarrowestWindowIsScannedFirst(t *testing.T) {
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	start := time.Unix(1_700_000_000, 0)
	at := func() time.Time { return start.Add(time.Duration(random.Int64N(int64(2 * time.Hour)))) }
	for range 100 {
		var times []time.Time
		for range 1 + random.IntN(20) {
			times = append(times, at())
		}
		order := spans(times)
		for range 100 {
			when := at()
			apart := time.Duration(1 << 62)
			for _, wanted := range times {
				apart = min(apart, when.Sub(wanted).Abs())
			}
			first := slices.IndexFunc(order, func(s span) bool { return !when.Before(s.from) && !when.After(s.to) })
			if (first >= 0) != (apart <= 10*time.Minute) {
				t.Fatalf("a time %s from the nearest candidate is in span %d of %v", apart, first, order)
			}
			if first >= 0 && (order[first].timeout == searchTimeout) != (apart <= 10*time.Second) {
				t.Fatalf("a time %s from the nearest candidate has timeout %s", apart, order[first].timeout)
			}
		}
		if !slices.IsSortedFunc(order, func(a, b span) int { return int(b.timeout - a.timeout) }) {
			t.Fatalf("a wide window is scanned before a narrow one: %v", order)
		}
	}
}
