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

// describeRegion formats the assessment of a region. reported means that one of its nodes has responded.
func describeRegion(region *api.RegionAssessment, s *api.Status, reported bool, state api.RegionState) string {
	var reasons []string
	for _, text := range []string{lagText(region, reported), unreachableText(region, s.At, reported)} {
		if text != "" {
			reasons = append(reasons, text)
		}
	}
	named := 0
	for _, log := range region.Logs {
		if log.Reason == reasonBehind || log.Reason == reasonNoOrigin || log.Reason == reasonDuplicateNode {
			continue
		}
		named++
		if named <= maxNamedLogs {
			reasons = append(reasons, describeLog(log))
		}
	}
	if named > maxNamedLogs {
		reasons = append(reasons, fmt.Sprintf("and %d more logs", named-maxNamedLogs))
	}
	reasons = append(reasons, region.Duplicates...)
	switch {
	case region.Safe == api.Safe && region.Seconds != nil:
		reasons = []string{fmt.Sprintf("every entry is replicated, except for at most the last %.1f s", *region.Seconds)}
	case region.Safe == api.Safe:
		reasons = []string{"every entry is replicated, as of the last heartbeat"}
	}
	if region.RPOZero != nil {
		reasons = withRPOZero(region.RPOZero, reasons)
	}
	if !reported {
		reasons = append(reasons, unreported(state))
	}
	return fmt.Sprintf("SAFE to lose %s: %s, %s", region.Region, region.Safe, strings.Join(reasons, "; "))
}

// withRPOZero puts the logs with RPO 0 before the reasons, which are about the other logs.
func withRPOZero(z *api.RPOZero, reasons []string) []string {
	if z.All || len(reasons) == 0 {
		return []string{describeRPOZero(z)}
	}
	return []string{describeRPOZero(z), "other logs: " + strings.Join(reasons, "; ")}
}

// sumLogs totals the logs that are unsafe for the given reason, with the worst Seconds and Heard.
func sumLogs(region *api.RegionAssessment, reason string) (sum api.LogAssessment, logs int) {
	for _, log := range region.Logs {
		if log.Reason != reason {
			continue
		}
		logs++
		sum.Entries += log.Entries
		sum.Seconds = MaxLag(sum.Seconds, log.Seconds)
		sum.Heard = earlier(sum.Heard, log.Heard)
	}
	return sum, logs
}

// lagText summarizes the logs with lagging replicas. If the region did not respond, it uses the last heartbeat.
func lagText(region *api.RegionAssessment, reported bool) string {
	sum, logs := sumLogs(region, reasonBehind)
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
func unreachableText(region *api.RegionAssessment, now time.Time, reported bool) string {
	sum, logs := sumLogs(region, reasonNoOrigin)
	var unseen []string
	for _, log := range region.Logs {
		if log.Reason == reasonNoOrigin && log.Heard.IsZero() && log.Entries == 0 {
			unseen = append(unseen, logLabel(log))
		}
	}
	switch {
	case logs == 0:
		return ""
	case len(unseen) == logs:
		return "no reachable region knows its last offset, so the number of unreplicated entries is unknown"
	case len(unseen) == 0:
		return estimateText(sum, logs, now, reported)
	}
	names := abbreviateNames(unseen, 0)
	if sum.Entries == 0 { // the logs that were seen say nothing about the region as a whole
		return fmt.Sprintf("no reachable region knows the last offset of %s, so the number of unreplicated entries is unknown", names)
	}
	estimate := estimateText(sum, logs-len(unseen), now, reported)
	return fmt.Sprintf("%s; no reachable region knows the last offset of %s, so more may be unreplicated", estimate, names)
}

// estimateText describes sum, the total of that many logs of an unreachable origin.
func estimateText(sum api.LogAssessment, logs int, now time.Time, reported bool) string {
	if sum.Heard.IsZero() {
		return fmt.Sprintf("about %s may not be replicated, nor any later writes", geo.Entries(sum.Entries))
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

// logLabel names a log, with its queue if it has several.
func logLabel(log api.LogAssessment) string {
	if log.Numbered {
		return fmt.Sprintf("%s queue %s", log.Log, log.Queue)
	}
	return string(log.Log)
}

func describeLog(log api.LogAssessment) string {
	name := logLabel(log)
	switch log.Reason {
	case reasonOnlyHere:
		return fmt.Sprintf("%s is kept only here (≤ %s)", name, geo.Entries(log.Entries))
	case reasonConflict:
		return fmt.Sprintf("the replicas of %s have diverged and are halted (≤ %s): see geomq link ls", name, countedAre(log.Entries)+" not replicated")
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
