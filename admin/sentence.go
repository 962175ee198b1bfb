package admin

import (
	"fmt"
	"strings"
	"time"

	"geomq/geo"
)

// namedLogs is how many logs a verdict's sentence names.
const namedLogs = 3

// someOf names the first of names, and how many others there are with more that have no name here.
func someOf(names []string, more int) string {
	more += max(0, len(names)-namedLogs)
	text := strings.Join(names[:min(namedLogs, len(names))], ", ")
	if more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// add counts the verdict on one of the region's logs.
func (rv *RegionVerdict) add(v LogVerdict) {
	rv.Entries, rv.Estimated, rv.Heard = rv.Entries+v.Entries, rv.Estimated || v.Estimated, earlier(rv.Heard, v.Heard)
	rv.Seconds = longer(rv.Seconds, v.Seconds)
	if v.Safe == Safe {
		return
	}
	rv.Logs = append(rv.Logs, v)
	if rv.Safe != Unsafe {
		rv.Safe = v.Safe
	}
}

// sentence is the verdict for people.
func (rv *RegionVerdict) sentence(s *Status, reported bool, state RegionState) string {
	var reasons []string
	for _, text := range []string{rv.behind(reported), rv.unheard(s.At, reported)} {
		if text != "" {
			reasons = append(reasons, text)
		}
	}
	named := 0
	for _, v := range rv.Logs {
		if v.Reason == reasonBehind || v.Reason == reasonNoOrigin || v.Reason == reasonRival {
			continue
		}
		if named++; named <= namedLogs {
			reasons = append(reasons, v.sentence())
		}
	}
	if named > namedLogs {
		reasons = append(reasons, fmt.Sprintf("and %d logs more", named-namedLogs))
	}
	reasons = append(reasons, rv.rivals...)
	if !reported {
		reasons = append(reasons, unreported(state))
	}
	switch {
	case rv.Safe == Safe && rv.Seconds != nil:
		reasons = []string{fmt.Sprintf("every entry is elsewhere too, but for the last %.1f s at most", *rv.Seconds)}
	case rv.Safe == Safe:
		reasons = []string{"every entry is elsewhere too, up to the last heartbeat"}
	}
	return fmt.Sprintf("SAFE to lose %s: %s, %s", rv.Region, rv.Safe, strings.Join(reasons, "; "))
}

// sum adds up the logs that are not safe for one reason: Seconds and Heard are the worst of
// theirs. known is false where one of them was never heard of.
func (rv *RegionVerdict) sum(reason string) (sum LogVerdict, logs int, known bool) {
	known = true
	for _, v := range rv.Logs {
		if v.Reason != reason {
			continue
		}
		logs++
		known = known && !v.Heard.IsZero()
		sum.Entries, sum.Seconds, sum.Heard = sum.Entries+v.Entries, longer(sum.Seconds, v.Seconds), earlier(sum.Heard, v.Heard)
	}
	return sum, logs, known
}

// longer and earlier pass over what is not known.
func longer(a, b *float64) *float64 {
	if a == nil || b != nil && *b > *a {
		return b
	}
	return a
}

func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// behind sums up the logs whose replicas are behind. Where the region itself did not tell,
// their ends are those of the last heartbeat.
func (rv *RegionVerdict) behind(reported bool) string {
	sum, logs, _ := rv.sum(reasonBehind)
	if logs == 0 {
		return ""
	}
	age := ""
	if sum.Seconds != nil && *sum.Seconds > 0 {
		age = fmt.Sprintf(" (%.1f s)", *sum.Seconds)
	}
	text := fmt.Sprintf("≤ %s%s %s nowhere else", geo.Entries(sum.Entries), age, geo.Are(sum.Entries))
	if !reported {
		text += ", up to the last heartbeat"
	}
	return text
}

// unheard sums up the logs of a region that can't be heard. What it took in after its last
// word is estimated, and so never called a bound.
func (rv *RegionVerdict) unheard(now time.Time, reported bool) string {
	sum, logs, known := rv.sum(reasonNoOrigin)
	if logs == 0 {
		return ""
	}
	if !known {
		return "nobody who answers remembers its last word, so how many entries are nowhere else is not known"
	}
	who := "it was"
	if reported { // the region lives, and these logs wait for a broker
		who = plural(logs, "log was", "logs were")
	}
	last := fmt.Sprintf("%s heard last %s ago", who, ago(now.Sub(sum.Heard)))
	if sum.Entries == 0 {
		return last + ", when every entry was elsewhere too; what it took in after that may be nowhere else"
	}
	window := ""
	if sum.Seconds != nil {
		window = fmt.Sprintf(" of its last %.1f s", *sum.Seconds)
	}
	return fmt.Sprintf("%s: about %s%s (estimated from its rate) may be nowhere else, and what it took in unheard after that",
		last, geo.Entries(sum.Entries), window)
}

func (v LogVerdict) sentence() string {
	name := string(v.Log)
	if v.numbered {
		name += " queue " + v.Queue
	}
	switch v.Reason {
	case reasonOnlyHere:
		return fmt.Sprintf("%s is kept only here (≤ %s)", name, geo.Entries(v.Entries))
	case reasonConflict:
		return fmt.Sprintf("the replicas of %s contradict it and are halted (≤ %s): see geomq link ls", name, countedAre(v.Entries)+" nowhere else")
	}
	return fmt.Sprintf("no replica of %s reports", name)
}

func unreported(state RegionState) string {
	switch state {
	case RegionSlow:
		return "its nodes were too slow to answer"
	case RegionUnreachable:
		return "none of its nodes answers"
	case RegionUp:
		return "it was not asked"
	}
	return "none of its nodes is heard of"
}

func plural(n int, one, more string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, more)
}

func countedAre(n uint64) string { return geo.Entries(n) + " " + geo.Are(n) }
