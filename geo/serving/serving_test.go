package serving

import (
	"iter"
	"slices"
	"testing"

	"geomq/geo/states"
)

// when returns text if a bit is set.
func when(bits, bit int, text string) string {
	if bits&(1<<bit) != 0 {
		return text
	}
	return ""
}

// allFacts yields every combination of facts for logs of one and two queues. In the modes sync and async, a closed queue
// is one without a leader or a master. Only a queue with a single copy is optional for long.
func allFacts() iter.Seq[Facts] {
	var layouts [][]Queue
	for _, async := range []bool{false, true} {
		var queues []Queue
		for bits := range 1 << 5 {
			queues = append(queues, Queue{
				Closed: when(bits, 0, "closed"), Optional: bits&2 != 0, Blocked: when(bits, 2, "disk"),
				Confirmation: Confirmation{Unreachable: when(bits, 3, "no link"), Slow: when(bits, 4, "slow"), Async: async},
			})
		}
		for _, first := range queues {
			layouts = append(layouts, []Queue{first})
			for _, second := range queues {
				layouts = append(layouts, []Queue{first, second})
			}
		}
	}
	return func(yield func(Facts) bool) {
		for _, state := range []states.State{states.Up, states.Suspect, states.Joining, states.Draining, states.Drained, states.Down, states.Returning} {
			for _, queues := range layouts {
				for bits := range 1 << 3 {
					if !yield(Facts{Stored: bits&1 != 0, State: state, Queues: queues, Stopped: when(bits, 1, "paused"), Isolated: when(bits, 2, "cut")}) {
						return
					}
				}
			}
		}
	}
}

// publishSucceeds is what a producer sees at one queue.
func publishSucceeds(f Facts, q Queue) bool {
	drained := f.State == states.Draining || f.State == states.Drained
	confirmed := q.Unreachable == "" && q.Slow == ""
	return f.Stored && !drained && q.Closed == "" && q.Blocked == "" && (confirmed || q.Async)
}

func TestAnswerAgreesWithWhatApplicationsSee(t *testing.T) {
	for f := range allFacts() {
		a := Assess(f)
		succeeding, open := 0, 0
		for _, q := range f.Queues {
			if publishSucceeds(f, q) {
				succeeding++
			}
			if f.Stored && q.Closed == "" {
				open++
			}
		}
		var violation string
		switch {
		case succeeding == 0 && a.Accepts, succeeding == len(f.Queues) && !a.Accepts:
			violation = "producers see otherwise"
		case open == 0 && a.Delivers, open == len(f.Queues) && !a.Delivers:
			violation = "consumers see otherwise"
		case a.Delivers && a.Stale != (f.Stopped != ""):
			violation = "a paused link is misreported"
		case a.Accepts && !a.Degraded && len(f.Queues) == 1 && f.Queues[0].Unreachable != "":
			violation = "it hides the loss of RPO 0"
		case (a.Troubled() || a.Stale) != (a.Why != ""):
			violation = "exactly the limitations need a reason"
		default:
			continue
		}
		t.Fatalf("%s: the answer for %+v is %+v", violation, f, a)
	}
}

func TestOnlyANewLogThatWaitsLeavesTheNodeReady(t *testing.T) {
	for q, want := range map[Queue]bool{
		{}:                                      false,
		{Closed: "x"}:                           true,
		{Closed: "x", New: true}:                true,
		{Closed: "x", Waiting: true}:            true,
		{Closed: "x", New: true, Waiting: true}: false,
		{Blocked: "the disk is full"}:           false,
		{Confirmation: Confirmation{Unreachable: "x"}}: false,
	} {
		if q.BlocksReadiness() != want {
			t.Errorf("%+v should block readiness: %t", q, want)
		}
	}
}

// allOffers returns every offer for two logs that Assess can produce.
func allOffers() (offers []Offer) {
	var answers []Answer
	for f := range allFacts() {
		a := Assess(f)
		a.Why = ""
		if !slices.Contains(answers, a) {
			answers = append(answers, a)
		}
	}
	for _, first := range answers {
		for _, second := range answers {
			offers = append(offers, Offer{first, second})
		}
	}
	return offers
}

func TestChoiceAmongThreeRegions(t *testing.T) {
	all := allOffers()
	for _, a := range all {
		for _, b := range all {
			for _, c := range all {
				for current := range 3 {
					if violation := checkChoice([]Offer{a, b, c}, current); violation != "" {
						t.Fatalf("%s: the client is in region %d of %+v", violation, current, []Offer{a, b, c})
					}
				}
			}
		}
	}
}

func checkChoice(offers []Offer, current int) (violation string) {
	chosen := Choose(offers, current)
	for log, before := range offers[current] {
		after := offers[chosen][log]
		if (before.Accepts && !after.Accepts) || (before.Delivers && !after.Delivers) {
			return "the move makes it worse off"
		}
		if before.Accepts && !before.Stale && after.Stale {
			return "it leaves for a region with a paused link"
		}
	}
	works := func(o Offer) bool { return o[0].Accepts && o[1].Accepts }
	serves := func(o Offer) bool { return works(o) && !o[0].Stale && !o[1].Stale }
	switch {
	case !works(offers[chosen]) && slices.ContainsFunc(offers, serves):
		return "it keeps failing although a region serves all its logs"
	case Choose(offers, chosen) != chosen:
		return "it moves again"
	case chosen != 0 && serves(offers[0]) && !slices.ContainsFunc(offers[0], Answer.Troubled):
		return "it is kept from its own region, where its logs work"
	}
	return ""
}
