package assess

import (
	"fmt"
	"strings"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// maxNamedLogs limits the logs that an assessment names.
const maxNamedLogs = 3

// abbreviateNames lists the first few names and counts the rest, plus more.
func abbreviateNames(names []string, more int) string {
	more += max(0, len(names)-maxNamedLogs)
	text := strings.Join(names[:min(maxNamedLogs, len(names))], ", ")
	if more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// addLog includes the assessment of one of the region's logs.
func addLog(rv *api.RegionAssessment, v api.LogAssessment) {
	rv.Entries += v.Entries
	rv.Estimated = rv.Estimated || v.Estimated
	rv.Heard = earlier(rv.Heard, v.Heard)
	rv.Seconds = longer(rv.Seconds, v.Seconds)
	if v.Safe == api.Safe {
		return
	}
	rv.Logs = append(rv.Logs, v)
	if rv.Safe != api.Unsafe {
		rv.Safe = v.Safe
	}
}

// describeRegion formats the assessment.
func describeRegion(rv *api.RegionAssessment, s *api.Status, reported bool, state api.RegionState) string {
	var reasons []string
	for _, text := range []string{lagText(rv, reported), unreachableText(rv, s.At, reported)} {
		if text != "" {
			reasons = append(reasons, text)
		}
	}
	named := 0
	for _, v := range rv.Logs {
		if v.Reason == reasonBehind || v.Reason == reasonNoOrigin || v.Reason == reasonDuplicateNode {
			continue
		}
		named++
		if named <= maxNamedLogs {
			reasons = append(reasons, describeLog(v))
		}
	}
	if named > maxNamedLogs {
		reasons = append(reasons, fmt.Sprintf("and %d more logs", named-maxNamedLogs))
	}
	reasons = append(reasons, rv.Duplicates...)
	switch {
	case rv.Safe == api.Safe && rv.Seconds != nil:
		reasons = []string{fmt.Sprintf("every entry is replicated, except for at most the last %.1f s", *rv.Seconds)}
	case rv.Safe == api.Safe:
		reasons = []string{"every entry is replicated, as of the last heartbeat"}
	}
	if rv.RPOZero != nil {
		reasons = withRPOZero(rv.RPOZero, reasons)
	}
	if !reported {
		reasons = append(reasons, unreported(state))
	}
	return fmt.Sprintf("SAFE to lose %s: %s, %s", rv.Region, rv.Safe, strings.Join(reasons, "; "))
}

// withRPOZero puts the logs with RPO 0 before the reasons, which are about the other logs.
func withRPOZero(z *api.RPOZero, reasons []string) []string {
	if z.All || len(reasons) == 0 {
		return []string{describeRPOZero(z)}
	}
	return []string{describeRPOZero(z), "other logs: " + strings.Join(reasons, "; ")}
}

// sumLogs totals the logs that are unsafe for the given reason, with the worst Seconds and Heard. known is false if any of
// them has no recorded heartbeat.
func sumLogs(rv *api.RegionAssessment, reason string) (sum api.LogAssessment, logs int, known bool) {
	known = true
	for _, v := range rv.Logs {
		if v.Reason != reason {
			continue
		}
		logs++
		known = known && !v.Heard.IsZero()
		sum.Entries += v.Entries
		sum.Seconds = longer(sum.Seconds, v.Seconds)
		sum.Heard = earlier(sum.Heard, v.Heard)
	}
	return sum, logs, known
}

// longer and earlier ignore unknown values.
func longer(a, b *float64) *float64 {
	if a == nil || (b != nil && *b > *a) {
		return b
	}
	return a
}

func earlier(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// lagText summarizes the logs with lagging replicas. If the region did not respond, it uses the last heartbeat.
func lagText(rv *api.RegionAssessment, reported bool) string {
	sum, logs, _ := sumLogs(rv, reasonBehind)
	if logs == 0 {
		return ""
	}
	age := ""
	if sum.Seconds != nil && *sum.Seconds > 0 {
		age = fmt.Sprintf(" (%.1f s)", *sum.Seconds)
	}
	text := fmt.Sprintf("≤ %s%s %s not replicated", geo.Entries(sum.Entries), age, geo.Are(sum.Entries))
	if !reported {
		text += ", as of the last heartbeat"
	}
	return text
}

// unreachableText summarizes the logs of an unreachable origin. Writes after its last heartbeat are an estimate, never
// a bound.
func unreachableText(rv *api.RegionAssessment, now time.Time, reported bool) string {
	sum, logs, known := sumLogs(rv, reasonNoOrigin)
	if logs == 0 {
		return ""
	}
	if !known {
		return "no reachable region knows its last offset, so the number of unreplicated entries is unknown"
	}
	who := "it was"
	if reported { // the region is up, but these logs are waiting for a broker
		who = plural(logs, "log was", "logs were")
	}
	last := fmt.Sprintf("%s last seen %s ago", who, api.FormatAge(now.Sub(sum.Heard)))
	if sum.Entries == 0 {
		return last + ", when every entry was replicated; later writes may not be"
	}
	window := ""
	if sum.Seconds != nil {
		window = fmt.Sprintf(" of its last %.1f s", *sum.Seconds)
	}
	return fmt.Sprintf("%s: about %s%s (estimated from its rate) may not be replicated, nor any later writes",
		last, geo.Entries(sum.Entries), window)
}

func describeLog(a api.LogAssessment) string {
	name := string(a.Log)
	if a.Numbered {
		name += " queue " + a.Queue
	}
	switch a.Reason {
	case reasonOnlyHere:
		return fmt.Sprintf("%s is kept only here (≤ %s)", name, geo.Entries(a.Entries))
	case reasonConflict:
		return fmt.Sprintf("the replicas of %s have diverged and are halted (≤ %s): see geomq link ls", name, countedAre(a.Entries)+" not replicated")
	}
	return fmt.Sprintf("no replica of %s reports", name)
}

func unreported(state api.RegionState) string {
	switch state {
	case api.RegionSlow:
		return "its nodes responded too slowly"
	case api.RegionUnreachable:
		return "none of its nodes responds"
	case api.RegionUp:
		return "it was not queried"
	}
	return "none of its nodes is reachable"
}

func plural(n int, one, more string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, more)
}

func countedAre(n uint64) string { return geo.Entries(n) + " " + geo.Are(n) }
