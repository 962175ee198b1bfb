package chaos

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// retriesKeys is the number of keys in the retries mix. A message's key is its number modulo retriesKeys.
const retriesKeys = 10

var retriesGroups = []string{plainGroup, orderedGroup}

// retriesHistory is the input of the checker of the retries mix. It identifies messages by their numbers.
type retriesHistory struct {
	published map[int]position        // the producers' acknowledgements
	stored    map[position]int        // every copy in the final logs
	processed map[string][]processing // by group, in the order of began
	outages   []regionOutage
}

// processing is a delivery for which the member has sent an acknowledgement.
type processing struct {
	message int
	at      position
	node    string // the broker that the member was connected to
	began   time.Time
	acked   time.Time // when the broker confirmed the acknowledgement, or zero
}

func (p processing) String() string {
	return fmt.Sprintf("message %d %v through %s at %s", p.message, p.at, p.node, timeOfDay(p.began))
}

func (p processing) ackedBefore(t time.Time) bool { return !p.acked.IsZero() && p.acked.Before(t) }

// regionOutage is a period in which a region was cut off or stalled.
type regionOutage struct {
	region string
	interval
}

func (h *retriesHistory) check() violations {
	found := violations{}
	for message, at := range h.published {
		if h.stored[at] != message {
			found.add("lost", "I1: message %d was acknowledged at %v, but is not stored there", message, at)
		}
	}
	for _, group := range retriesGroups {
		h.checkSkips(found, group)
	}
	h.checkOrder(found)
	return found
}

// checkSkips verifies that a member has acknowledged each stored copy, or another copy of the same message.
func (h *retriesHistory) checkSkips(found violations, group string) {
	done := map[int]bool{}
	for _, p := range h.processed[group] {
		done[p.message] = true
	}
	for at, message := range h.stored {
		if !done[message] {
			found.add("skipped", "I6: %s skipped message %d at %v, and acknowledged no other copy", group, message, at)
		}
	}
}

// checkOrder verifies that the ordered group processed a copy only after all earlier messages of its key and origin. It
// may have processed those as copies from another origin.
func (h *retriesHistory) checkOrder(found violations) {
	type sequence struct {
		stream string
		key    int
	}
	sequences := map[sequence][]position{}
	byOffset := func(a, b position) int { return cmp.Compare(a.offset, b.offset) }
	for _, at := range slices.SortedFunc(maps.Keys(h.stored), byOffset) {
		s := sequence{at.stream, h.stored[at] % retriesKeys}
		sequences[s] = append(sequences[s], at)
	}
	done := map[int]bool{}
	for _, p := range h.processed[orderedGroup] {
		done[p.message] = true
		for _, at := range sequences[sequence{p.at.stream, p.message % retriesKeys}] {
			if at.offset < p.at.offset && !done[h.stored[at]] {
				found.add("reordered", "I13: an ordered group processed %s, before message %d %v", p, h.stored[at], at)
				break
			}
		}
	}
}

// The causes of duplicates.
const (
	redeliveredUnacked  = "same offset, unacknowledged"
	redeliveredInOutage = "same offset, acknowledged across an outage"
	redeliveredAcked    = "same offset, acknowledged otherwise"
	copyBeforeAck       = "second copy, before the acknowledgement"
	copySoonAfterAck    = "second copy, within a second"
	copyInOutage        = "second copy, later, during an outage"
	copyLongAfterAck    = "second copy, later, otherwise"
)

// repetition is the processing of a message that the group had already processed.
type repetition struct {
	earlier, later processing
	cause          string
}

// duplicates returns one repetition for each time that a group processed a message again.
func (h *retriesHistory) duplicates(group string) (all []repetition) {
	seen := map[int][]processing{}
	for _, p := range h.processed[group] {
		if before := seen[p.message]; len(before) > 0 {
			earlier := repeatedBy(p, before)
			all = append(all, repetition{earlier, p, h.cause(earlier, p)})
		}
		seen[p.message] = append(seen[p.message], p)
	}
	return all
}

// repeatedBy selects the processing that p repeats. It prefers one of the same offset, and then an acknowledged one.
func repeatedBy(p processing, before []processing) processing {
	sameOffset := slices.DeleteFunc(slices.Clone(before), func(b processing) bool { return b.at != p.at })
	if len(sameOffset) > 0 {
		before = sameOffset
	}
	for _, b := range before {
		if b.ackedBefore(p.began) {
			return b
		}
	}
	return before[0]
}

func (h *retriesHistory) cause(earlier, later processing) string {
	acked := earlier.ackedBefore(later.began)
	outage, separated := h.outageBetween(earlier, later)
	if earlier.at == later.at {
		switch {
		case !acked:
			return redeliveredUnacked
		case separated:
			return redeliveredInOutage
		default:
			return redeliveredAcked
		}
	}
	switch {
	case !acked:
		return copyBeforeAck
	case later.began.Sub(earlier.acked) < time.Second:
		return copySoonAfterAck
	case separated && later.began.Before(outage.to): // afterwards, a region can catch up before it delivers
		return copyInOutage
	default:
		return copyLongAfterAck
	}
}

// outageBetween returns the outage, if any, that kept the earlier acknowledgement from the region of the later delivery.
func (h *retriesHistory) outageBetween(earlier, later processing) (regionOutage, bool) {
	for _, o := range h.outages {
		oppositeSides := strings.HasPrefix(earlier.node, o.region) != strings.HasPrefix(later.node, o.region)
		if oppositeSides && o.overlaps(earlier.began, earlier.acked.Add(ackSyncDelay)) {
			return o, true
		}
	}
	return regionOutage{}, false
}

func TestRetriesCheckerDetectsEachViolation(t *testing.T) {
	const first, second = 1, 1 + retriesKeys
	original := processing{message: first, at: position{stream("us-east"), 1}}
	successor := processing{message: second, at: position{stream("us-east"), 2}}
	retry := processing{message: first, at: position{stream("eu-west"), 1}}
	processes := func(group string, all ...processing) func(*retriesHistory) {
		return func(h *retriesHistory) { h.processed[group] = all }
	}
	for _, c := range []struct {
		name   string
		change func(*retriesHistory)
		want   string
	}{
		{"original skipped", processes(orderedGroup, retry, successor), ""},
		{"duplicates", processes(orderedGroup, original, successor, retry, original), ""},
		{"plain group out of order", processes(plainGroup, successor, original), ""},
		{"acknowledged copy lost", func(h *retriesHistory) { delete(h.stored, retry.at) }, "lost"},
		{"both copies skipped", processes(plainGroup, successor), "skipped"},
		{"only copy skipped", processes(orderedGroup, original), "skipped"},
		{"reordered", processes(orderedGroup, successor, original), "reordered"},
		{"original skipped before the retry is processed", processes(orderedGroup, successor, retry), "reordered"},
	} {
		h := &retriesHistory{
			published: map[int]position{first: retry.at, second: successor.at},
			stored:    map[position]int{original.at: first, successor.at: second, retry.at: first},
			processed: map[string][]processing{plainGroup: {original, successor}, orderedGroup: {original, successor}},
		}
		c.change(h)
		if got := strings.Join(slices.Sorted(maps.Keys(h.check())), ","); got != c.want {
			t.Errorf("%s: the violations are %q, want %q", c.name, got, c.want)
		}
	}
}

func TestRetriesCheckerClassifiesDuplicates(t *testing.T) {
	original := position{stream("us-east"), 1}
	retry := position{stream("eu-west"), 1}
	for _, c := range []struct {
		at           position
		acked, again int64 // in milliseconds; us-east is cut off from 10,000 to 20,000
		want         string
	}{
		{original, 2000, 1950, redeliveredUnacked},
		{original, 9800, 15000, redeliveredInOutage},
		{original, 2000, 15000, redeliveredAcked},
		{retry, 2000, 1950, copyBeforeAck},
		{retry, 2000, 2900, copySoonAfterAck},
		{retry, 11000, 15000, copyInOutage},
		{retry, 11000, 21000, copyLongAfterAck},
		{retry, 2000, 15000, copyLongAfterAck},
	} {
		h := &retriesHistory{
			outages: []regionOutage{{"us-east", interval{time.UnixMilli(10000), time.UnixMilli(20000)}}},
			processed: map[string][]processing{plainGroup: {
				{at: original, node: "us-east-1", began: time.UnixMilli(c.acked - 100), acked: time.UnixMilli(c.acked)},
				{at: c.at, node: "eu-west-1", began: time.UnixMilli(c.again)},
			}},
		}
		if got := h.duplicates(plainGroup); len(got) != 1 || got[0].cause != c.want {
			t.Errorf("%+v: the duplicates are %v", c, got)
		}
	}
}
