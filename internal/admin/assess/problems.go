package assess

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/geo/wan"
	"geomq/internal/admin/api"
	"geomq/mirror"
)

// findProblems lists the problems in s, critical ones first.
func findProblems(s api.Status) []api.Problem {
	var all []api.Problem
	for i := range s.Links {
		all = append(all, linkProblems(&s, &s.Links[i])...)
	}
	for i := range s.Logs {
		all = append(all, logProblems(&s, &s.Logs[i])...)
		all = append(all, corruptionProblems(&s.Logs[i])...)
	}
	all = append(all, confirmProblems(&s)...)
	for i := range s.Regions {
		all = append(all, regionProblems(&s, &s.Regions[i])...)
	}
	all = append(all, offlineNodes(&s)...)
	all = append(all, laggingCopies(&s)...)
	all = append(all, unsupportedNodes(&s)...)
	all = append(all, s.Findings...)
	all = append(all, retentionProblems(&s)...)
	for _, twin := range s.Twins {
		all = append(all, duplicateProblem(twin))
	}
	for i := range s.Certificates {
		all = append(all, certificateProblems(&s.Certificates[i], s.At)...)
	}
	for i := range s.Unlisted {
		all = append(all, unlistedProblems(&s.Unlisted[i], s.At)...)
	}
	all = append(all, configurationProblems(&s)...)
	all = append(all, leafProblems(&s)...)
	all = append(all, gatewayProblems(&s)...)
	for _, d := range s.Disks {
		all = append(all, diskProblems(d, isWritable(&s, d.Region))...)
	}
	for i := range s.Logs {
		all = append(all, ledgerProblems(&s.Logs[i])...)
	}
	all = append(all, retiredLogs(&s)...)
	all = append(all, bucketProblems(&s)...)
	all = append(all, subjectProblems(&s)...)
	all = append(all, refusalProblems(&s, all)...)
	slices.SortStableFunc(all, func(a, b api.Problem) int {
		switch {
		case a.Grave == b.Grave:
			return 0
		case a.Grave:
			return -1
		}
		return 1
	})
	return all
}

// refusalProblems reports the logs that refuse publishes, unless a known problem gives the details.
func refusalProblems(s *api.Status, known []api.Problem) (all []api.Problem) {
	for _, r := range s.Refusals {
		explained := slices.ContainsFunc(known, func(p api.Problem) bool {
			id, _ := geo.ParseCommitLog(p.Log) // zero unless p is about a log
			return p.Grave && p.Region == r.Region && id.Origin == r.Region && id.Log == r.Log
		})
		if explained {
			continue
		}
		all = append(all, api.Problem{
			Kind: api.ProblemRefusing, Grave: true, Region: r.Region, Log: fmt.Sprintf("%s@%s", r.Log, r.Region),
			Text: fmt.Sprintf("%s refuses publishes in %s, because %s; if a link lags, geomq link explain shows why", r.Log, r.Region, r.Why),
		})
	}
	return all
}

// Critical returns the critical problems, which should page an operator. It excludes logs that are closed because their
// region is drained.
func Critical(s *api.Status) []api.Problem {
	critical := slices.DeleteFunc(findProblems(*s), func(p api.Problem) bool {
		if !p.Grave {
			return true
		}
		return p.Kind == api.ProblemLog && isDraining(s, p.Region)
	})
	return append(critical, riskProblems(s)...)
}

// isDraining reports whether region is draining or drained.
func isDraining(s *api.Status, region geo.Region) bool {
	return slices.ContainsFunc(s.Regions, func(r api.Region) bool {
		return r.Name == region && (r.Standing.State == states.Draining || r.Standing.State == states.Drained)
	})
}

// linkProblems reports a halted link.
func linkProblems(s *api.Status, l *api.Link) []api.Problem {
	if l.State != api.LinkHalted {
		return nil
	}
	stream := l.Stream
	text := fmt.Sprintf("the replica of %s in %s stopped", stream, l.To)
	if !l.Since.IsZero() && s.At.After(l.Since) {
		text += fmt.Sprintf(" %s ago", api.FormatAge(s.At.Sub(l.Since)))
	}
	if l.Cause != "" {
		text += fmt.Sprintf(" (%s)", l.Cause)
	}
	if l.Reason != "" {
		text += ": " + l.Reason
	}
	// During a configuration rollout, regions deny logs that they do not know yet.
	critical := l.Cause != string(mirror.CauseDenied) || s.At.Sub(l.Since) >= rolloutGracePeriod
	return []api.Problem{{Kind: api.ProblemLink, Grave: critical, Region: l.To, Log: stream, Node: l.Node, Gap: len(l.Missing) > 0, Text: text + "; " + linkAdvice(l, stream)}}
}

// blackHoles reports the paths that drop large packets.
func blackHoles(s *api.Status) (all []api.Problem) {
	for i := range s.Links {
		l := &s.Links[i]
		direct := api.DirectPath(l)
		if direct == nil || direct.MTU == 0 {
			continue
		}
		p := api.Problem{Kind: api.ProblemLink, Region: l.To, Text: wan.BlackHoleText(string(l.Origin), string(l.To), direct.MTU)}
		if !slices.Contains(all, p) { // one path carries many logs
			all = append(all, p)
		}
	}
	return all
}

// throttledLinks reports the pauses and rate limits that make a region unsafe to lose.
func throttledLinks(s *api.Status, region *api.RegionAssessment) (all []api.Problem) {
	for i := range s.Links {
		l := &s.Links[i]
		behind := slices.ContainsFunc(region.Logs, func(log api.LogAssessment) bool { return log.Reason == reasonBehind && log.Log == l.Log })
		throttled := l.HeldBack == api.HeldByPause || l.HeldBack == api.HeldByCap
		if l.Origin != region.Region || !behind || !throttled {
			continue
		}
		why, help := api.Diagnose(s, l, l.HeldBack, l.Stream)
		p := api.Problem{Kind: api.ProblemLink, Region: region.Region, Text: fmt.Sprintf(
			"%s is not safe to lose while the replica in %s lags. %s Fix: %s", region.Region, l.To, why, help)}
		if !slices.Contains(all, p) { // one setting covers many logs
			all = append(all, p)
		}
	}
	return all
}

// linkAdvice returns the next step for a halted link.
func linkAdvice(l *api.Link, stream string) string {
	at := fmt.Sprintf("%s --region %s", stream, l.To)
	switch cause := mirror.Cause(l.Cause); {
	case len(l.Missing) > 0:
		return fmt.Sprintf("no reachable holder has offsets %s: bring back a region that has them, or skip them: geomq link accept-gap %s", formatRanges(l.Missing), at)
	case cause.Contradicts():
		return fmt.Sprintf("compare the holders: geomq verify %s; see what a repair would do: geomq log repair %s --dry-run", stream, at)
	case cause == mirror.CauseVersion:
		return "upgrade the older node: geomq region ls"
	case cause == mirror.CauseDenied && strings.Contains(l.Reason, "geomq region add"):
		return "the link then resumes automatically"
	case cause == mirror.CauseDenied:
		text := fmt.Sprintf("then reload the nodes of %s", l.To)
		if l.Applied > 0 {
			text += fmt.Sprintf("; to delete what it already received: geomq log remove %s", at)
		}
		return text
	case cause == mirror.CauseRefused:
		return fmt.Sprintf("fix the cause, or rebuild the replica: geomq log repair %s --dry-run", at)
	}
	return fmt.Sprintf("see geomq link show %s", at)
}

// logProblems reports a log that does not accept entries, unless the cause is a halted link, which is reported
// separately.
func logProblems(s *api.Status, l *api.Log) []api.Problem {
	p := api.Problem{Kind: api.ProblemLog, Grave: l.Region == l.Origin, Region: l.Region, Log: l.Stream}
	switch l.State {
	case api.LogOpen:
		p.Text = l.Problem
		if p.Text != "" {
			p.Text = fmt.Sprintf("%s in %s: %s", l.Stream, l.Region, l.Problem)
		}
	case api.LogWaiting:
		if p.Grave || l.Problem != "" {
			p.Text = closedText(l, "is not ready", l.Problem)
		}
	case api.LogOpening:
		p.Text, p.Opening = recoveryText(l, s.At), l.Opening
	case api.LogFenced:
		p.Text = closedText(l, "is fenced", cmp.Or(l.Fenced, l.Problem))
	case api.LogMigrating:
		if l.Taking != nil && l.Taking.Problem != "" {
			p.Grave, p.Text = false, fmt.Sprintf("the stream migration into %s is stalled: %s", l.Stream, l.Taking.Problem)
		}
	case api.LogConflict:
		p.Grave, p.Text = true, closedText(l, "can't be used", l.Problem)
	case api.LogHalted:
		if !hasHaltedLink(s, l) {
			p.Grave, p.Text = true, closedText(l, "has stopped", l.Problem)
		}
	}
	if p.Text == "" {
		return nil
	}
	return []api.Problem{p}
}

// closedText formats a message like "ORDERS@us-east is fenced in us-east, producers are refused: …". Control logs
// have no producers.
func closedText(l *api.Log, what, why string) string {
	text := fmt.Sprintf("%s %s in %s", l.Stream, what, l.Region)
	if l.Region == l.Origin && !l.Log.Internal() {
		text += ", producers are refused"
	}
	if why != "" {
		text += ": " + why
	}
	return text
}

// recoveryText describes what a recovery is waiting for, and for how long.
func recoveryText(l *api.Log, now time.Time) string {
	o := l.Opening
	if o == nil || o.Text == "" {
		return closedText(l, "is not open yet", l.Problem)
	}
	if l.Log.Internal() {
		return o.Text
	}
	text := fmt.Sprintf("%s Producers are refused in %s until then", o.Text, l.Region)
	if o.Until.After(now) {
		text += fmt.Sprintf(", for at most %s more", api.FormatAge(o.Until.Sub(now)))
	}
	if progress := o.Progress(); progress != "" {
		text += ": " + progress
	}
	return text
}

// hasHaltedLink reports whether the link into l is halted.
func hasHaltedLink(s *api.Status, l *api.Log) bool {
	return slices.ContainsFunc(s.Links, func(k api.Link) bool {
		return k.State == api.LinkHalted && k.To == l.Region && k.Stream == l.Stream
	})
}

// corruptionProblems reports entries that are missing without a reason or do not match their seal.
func corruptionProblems(l *api.Log) []api.Problem {
	var all []api.Problem
	remedy := "they are restored automatically once a holder that has them is reachable, so start any region that is down; if this persists, see geomq events and "
	recordLoss := "record their loss"
	if l.Role == api.RoleOrigin {
		remedy += "docs/on-call.md, corrupt or missing messages"
	} else {
		remedy += fmt.Sprintf("fetch the whole log: geomq log repair %s --region %s", l.Stream, l.Region)
		recordLoss += ", which also deletes any intact copy in an unreachable region"
	}
	add := func(ranges geo.Ranges, what, more string) {
		if len(ranges) > 0 {
			all = append(all, api.Problem{Kind: api.ProblemDamage, Grave: true, Region: l.Region, Log: l.Stream, Text: fmt.Sprintf(
				"%s in %s %s at offsets %s; %s%s", l.Stream, l.Region, what, formatRanges(ranges), remedy, more)})
		}
	}
	add(l.Damaged, "has corrupt entries", "")
	advice := fmt.Sprintf("; its readers wait there, so if no region has them, %s: geomq log delete %s %s --missing", recordLoss, l.Stream, offsetsArgument(l.Lacking))
	if id, _ := geo.ParseCommitLog(l.Stream); id.Compacted() {
		advice = "; they are dropped once all other holders have answered that they lack them too"
	}
	add(l.Lacking, "is missing entries for no recorded reason", advice)
	return all
}

// maxArgumentRanges limits the ranges in a suggested command. Status then suggests the next ones.
const maxArgumentRanges = 20

// offsetsArgument formats the first of ranges as an argument of a command.
func offsetsArgument(ranges geo.Ranges) string {
	var list []string
	for _, r := range ranges[:min(len(ranges), maxArgumentRanges)] {
		if r.Len() == 1 {
			list = append(list, fmt.Sprint(r.First))
		} else {
			list = append(list, fmt.Sprintf("%d-%d", r.First, r.Last))
		}
	}
	return strings.Join(list, ",")
}

// ledgerProblems reports the open records of a ledger. They are critical, because no consumer receives their messages.
func ledgerProblems(l *api.Log) []api.Problem {
	if l.Ledger == nil || l.Ledger.Open == 0 {
		return nil
	}
	n, offsets := l.Ledger.Open, "their offsets"
	if n == 1 {
		offsets = "its offset"
	}
	remedy := fmt.Sprintf("if they stay there, as with hold_orphans, republish them: geomq ledger republish --log %s --region %s", l.Stream, l.Region)
	if bucket, _, is := l.Log.Bucket(); is {
		remedy = fmt.Sprintf("rewrite the values that are still valid: nats kv put %s KEY VALUE", bucket)
	}
	return []api.Problem{{Kind: api.ProblemLedger, Grave: true, Region: l.Region, Log: l.Stream, Text: fmt.Sprintf(
		"%s of %s %s in the ledger of %s: acknowledged, but no longer at %s (messages that a producer retried are already in the log); list them: geomq ledger ls --region %s; %s; give up the rest: geomq ledger discard --log %s",
		geo.Entries(n), l.Stream, geo.Are(n), l.Region, offsets, l.Region, remedy, l.Stream)}}
}

// isWritable reports whether producers can write to any log of the region.
func isWritable(s *api.Status, region geo.Region) bool {
	return slices.ContainsFunc(s.Logs, func(l api.Log) bool {
		return l.Region == region && l.Origin == region && !l.Log.Internal() && l.State == api.LogOpen
	})
}

// diskProblems reports a disk that is low, full or failing. regionWritable means that the region still accepts writes.
func diskProblems(d api.Disk, regionWritable bool) []api.Problem {
	p := api.Problem{Kind: api.ProblemDisk, Grave: true, Region: d.Region, Node: d.Node}
	free := "little"
	if ratio, ok := d.Ratio(); ok {
		free = fmt.Sprintf("%.1f %%", 100*ratio)
	}
	space, remedy := "of its disk free", "free some space"
	if d.MaxStore {
		space, remedy = "of broker.max_store free", "lower the logs' retention, or raise it and restart the node,"
	}
	has := fmt.Sprintf("%s/%s has %s %s", d.Region, d.Node, free, space)
	switch d.State {
	case api.DiskLow:
		p.Text = fmt.Sprintf("%s, below %d %%: its replicas have stopped; %s and they resume automatically", has, d.StopReplicas, remedy)
	case api.DiskFull:
		p.Text = fmt.Sprintf("%s, below %d %%: producers are refused there; %s and its logs reopen automatically", has, d.FenceOrigins, remedy)
		if regionWritable {
			p.Text = fmt.Sprintf("%s, below %d %%; %s and it resumes automatically", has, d.FenceOrigins, remedy)
		}
	case api.DiskStalled:
		p.Text = fmt.Sprintf("the disk of %s/%s (%s) does not complete writes: check the volume and its storage system; the node resumes automatically",
			d.Region, d.Node, d.Directory)
	case api.DiskFailing:
		p.Text = fmt.Sprintf("the broker of %s/%s refuses writes (%s): geomq retries; if that does not help, check the disk and its file system",
			d.Region, d.Node, cmp.Or(d.Problem, "after a disk error"))
	default:
		return nil
	}
	return []api.Problem{p}
}

// maxNamedRanges limits the ranges that a message lists.
const maxNamedRanges = 3

// formatRanges formats ranges like "5…9, 12 and 3 more ranges (48 in total)".
func formatRanges(ranges geo.Ranges) string {
	var parts []string
	for _, r := range ranges[:min(len(ranges), maxNamedRanges)] {
		parts = append(parts, r.String())
	}
	text := strings.Join(parts, ", ")
	if more := len(ranges) - maxNamedRanges; more > 0 {
		text += fmt.Sprintf(" and %d more ranges (%d in total)", more, ranges.Len())
	}
	return text
}
