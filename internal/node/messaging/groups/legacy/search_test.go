package legacy

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/node/service/logs"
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
		order := spans(times, time.Time{})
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

func TestDrainSearchesWideWindowsOnlyForOldEntries(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	fresh := now.Add(-2 * time.Second)
	old := now.Add(-time.Hour)
	for state, wideForFresh := range map[states.State]bool{
		states.Up: false, states.Draining: false, states.Drained: false, states.Down: true, states.Returning: true,
	} {
		order := spans([]time.Time{fresh, old}, recentSince(states.Table{"eu-west": {State: state}}, now))
		searches := func(when time.Time) bool {
			return slices.ContainsFunc(order, func(s span) bool { return !when.Before(s.from) && !when.After(s.to) })
		}
		if !searches(now) || !searches(fresh.Add(-9*time.Second)) || !searches(old.Add(9*time.Minute)) {
			t.Errorf("while a region is %s, the search covers only %v", state, order)
		}
		if got := searches(fresh.Add(-30 * time.Second)); got != wideForFresh {
			t.Errorf("while a region is %s, the search covers 30 s before a new entry: %t", state, got)
		}
	}
}

// orders returns entries with these message numbers. Even numbers have another subject.
func orders(numbers []int) (entries []entry.Entry) {
	for i, n := range numbers {
		entries = append(entries, entry.Entry{
			Offset: geo.Offset(i + 1), Time: time.Now().UnixNano(), Subject: fmt.Append(nil, "orders.", n%2), Body: fmt.Append(nil, n),
			Header: entry.Block(map[string][]string{entry.MessageID: {fmt.Sprint(n)}}),
		})
	}
	return entries
}

func TestSharedSearchGivesEachGroupItsOwnResult(t *testing.T) {
	const size = 60
	random, store := rand.New(rand.NewPCG(testkit.Seed(t), 0)), openStore(t)
	some := func() (offsets geo.Ranges) {
		share := random.Float64()
		for o := geo.Offset(1); o <= size; o++ {
			if random.Float64() < share {
				offsets = offsets.Add(geo.Range{First: o, Last: o})
			}
		}
		return offsets
	}
	var held []logs.Stored
	var numbers [][]int
	for _, origin := range []geo.Region{"eu-west", "ap-south", "sa-east"} {
		numbers = append(numbers, random.Perm(3 * size / 2)[:size])
		held = append(held, newReplica(t, store, origin, orders(numbers[len(held)])))
	}
	for range 50 {
		peers := []source{{Held: held[1], Extent: geo.Extent{First: 1, Last: size}}, {Held: held[2], Extent: geo.Extent{First: 1, Last: size}}}
		var queries []*Query
		var want []geo.Ranges
		for range 1 + random.IntN(4) {
			q := &Query{Topics: geo.Topics{[]geo.Topic{"orders.>", "orders.1"}[random.IntN(2)]}, Done: some(), Processed: map[geo.CommitLog]geo.Ranges{}}
			var copies geo.Ranges
			for i := range peers {
				processed := some()
				q.Processed[peers[i].Held.ID()], peers[i].Done = processed, geo.Union(peers[i].Done, processed)
				for _, o := range geo.OffsetsOf(processed) {
					n := numbers[i+1][o-1]
					if here := geo.Offset(slices.Index(numbers[0], n) + 1); here > 0 && q.Topics.Matches(fmt.Sprint("orders.", n%2)) {
						copies = copies.Add(geo.Range{First: here, Last: here})
					}
				}
			}
			queries, want = append(queries, q), append(want, geo.Minus(copies, q.Done))
		}
		if _, err := findDuplicates(t.Context(), held[0], peers, queries, time.Time{}); err != nil {
			t.Fatal(err)
		}
		for i, q := range queries {
			if !slices.Equal(q.Found, want[i]) {
				t.Fatalf("group %d of %d skips %v, want %v", i+1, len(queries), q.Found, want[i])
			}
		}
	}
}

// A group that is far behind must not use up the limit of the others, and groups at one position must share it.
func TestEachGroupHasItsOwnCandidateLimit(t *testing.T) {
	const size = 2*maxCandidates + 500
	store, numbers := openStore(t), make([]int, size)
	for i := range numbers {
		numbers[i] = i
	}
	s := search{log: newReplica(t, store, "eu-west", orders(numbers))}
	for _, floor := range []geo.Offset{size - 10, 100, 0, 0} {
		s.queries = append(s.queries, &Query{Topics: geo.Topics{"orders.>"}, Done: geo.Ranges(group.UpTo(floor))})
	}
	if err := s.collect(t.Context()); err != nil {
		t.Fatal(err)
	}
	want := geo.Ranges{{First: 1, Last: maxCandidates + 100}, {First: size - 9, Last: size}}
	if got := geo.RangesOf(s.entries); !slices.Equal(got, want) {
		t.Errorf("the search has read %v, want %v", got, want)
	}
}
