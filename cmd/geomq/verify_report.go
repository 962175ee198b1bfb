package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/internal/tool/copies"
	"geomq/mirror/verify"
)

// verifiedLines formats the result for one CommitLog.
func verifiedLines(out term.Output, log geo.CommitLog, v copies.Verification) []string {
	lines := []string{outcomeLine(out, log, &v.Report)}
	hasFollowers := slices.ContainsFunc(v.Brokers, func(c copies.BrokerCopy) bool { return !c.Leader })
	if hasFollowers && v.Offsets > 0 {
		lines = append(lines, "  "+term.Clean(coverageText(v.Brokers)))
	}
	for _, h := range v.Holders {
		switch {
		case h.Problem != "":
			lines = append(lines, out.Paint(term.Bad, "  "+term.Clean(fmt.Sprintf("%s could not be read: %s", h.Region, h.Problem))))
		case h.BehindBy > 0:
			lines = append(lines, fmt.Sprintf("  %s is %s behind; those were not compared", h.Region, plural(int(h.BehindBy), "offset")))
		}
	}
	for _, l := range v.NotComparable {
		if l.Reason != verify.ReasonBehind {
			lines = append(lines, term.Clean(fmt.Sprintf("  %s does not hold %s: %s", l.Region, l.Range, l.Reason)))
		}
	}
	for _, s := range v.Scrubbed {
		lines = append(lines, "  "+term.Clean(scrubbedText(s)))
	}
	for _, d := range v.Differences {
		lines = append(lines, "  "+term.Clean(d.String()))
	}
	if hidden := v.DifferingBlocks - uint64(len(v.Differences)); len(v.Differences) > 0 && hidden > 0 {
		lines = append(lines, fmt.Sprintf("  and %s more", plural(int(hidden), "differing block")))
	}
	if mayBeDamaged(v) {
		lines = append(lines, "  if a file is missing or corrupt, its node repairs it automatically: see geomq events, then run verify again")
	}
	if len(v.Sides) > 0 {
		lines = append(append(lines, ""), sideBySide(v.Sides).Lines(out)...)
	}
	return lines
}

func coverageText(brokers []copies.BrokerCopy) string {
	var read, unread []string
	for _, c := range brokers {
		if c.Read {
			read = append(read, c.Node)
		} else {
			unread = append(unread, c.Node)
		}
	}
	text := "brokers read: " + cmp.Or(strings.Join(read, ", "), "none")
	if len(unread) > 0 {
		text += "; not read: " + strings.Join(unread, ", ")
	}
	return text
}

func scrubbedText(s copies.ScrubbedRange) string {
	blocks := "block " + term.Count(s.First)
	if s.Last > s.First {
		blocks = fmt.Sprintf("blocks %s to %s", term.Count(s.First), term.Count(s.Last))
	}
	since, until := s.Since.UTC().Format(time.RFC3339), s.Until.UTC().Format(time.RFC3339)
	when := fmt.Sprintf("last scrubbed between %s and %s", since, until)
	switch {
	case s.State == copies.ScrubOff:
		when = "scrubber off"
	case s.State == copies.ScrubNever:
		when = "never scrubbed since the node started"
	case since == until:
		when = "last scrubbed at " + until
	}
	return fmt.Sprintf("%s, %s: %s", s.Region, blocks, when)
}

// mayBeDamaged reports whether a holder has a corrupt file or lacks an entry.
func mayBeDamaged(v copies.Verification) bool {
	for _, h := range v.Holders {
		if strings.Contains(h.Problem, "corrupt") {
			return true
		}
	}
	return slices.ContainsFunc(v.Differences, func(d verify.Difference) bool {
		return slices.ContainsFunc(d.Sides, func(s verify.Side) bool { return s.Digest == "" })
	})
}

func outcomeLine(out term.Output, log geo.CommitLog, r *verify.Report) string {
	name := out.Paint(term.Strong, log.Stream())
	holders := plural(len(r.Holders), "region")
	if slices.ContainsFunc(r.Holders, func(h verify.HolderReport) bool { return strings.Contains(string(h.Region), "/") }) {
		holders = fmt.Sprint(len(r.Holders), " copies")
	}
	switch {
	case r.Outcome == verify.Different:
		if r.DifferingBlocks == 0 {
			return name + "  " + out.Paint(term.Bad, "DIFFERENT") + ": its origin is missing messages that replicas have"
		}
		where := "in " + plural(int(r.DifferingBlocks), "block") + " of 1,024 offsets"
		if first := firstDifference(r); first > 0 {
			where = "from offset " + term.Count(first) + " on, " + where
		}
		return name + "  " + out.Paint(term.Bad, "DIFFERENT") + " " + where
	case r.Outcome == verify.Incomplete:
		return name + "  " + out.Paint(term.Warn, "INCOMPLETE") + ": " + comparedText(r)
	case r.Offsets == 0:
		return name + "  " + out.Paint(term.Good, "empty") + " in " + holders
	}
	if r.Quick {
		holders += " by their stored seals and unsealed entries"
	}
	return fmt.Sprintf("%s  %s in %s (%s, %s in all regions)", name, out.Paint(term.Good, "equal")+upTo(r), holders, entries(r.Entries), plural(int(r.Seals), "seal"))
}

// upTo formats the compared range, e.g. " up to offset 39,244". It includes the start if the log was trimmed.
func upTo(r *verify.Report) string {
	if r.Compared.First > 1 {
		return fmt.Sprintf(" from offset %s to %s", term.Count(r.Compared.First), term.Count(r.Compared.Last))
	}
	return " up to offset " + term.Count(r.Compared.Last)
}

func comparedText(r *verify.Report) string {
	if r.Offsets == 0 {
		return "nothing could be compared"
	}
	return "equal" + upTo(r) + " in the regions that could be read"
}

func entries(n uint64) string {
	if n == 1 {
		return "1 entry"
	}
	return term.Count(n) + " entries"
}

// firstDifference returns the first offset at which copies differ, or 0 if only seals mismatch.
func firstDifference(r *verify.Report) geo.Offset {
	for _, d := range r.Differences {
		if d.First > 0 {
			return d.First
		}
	}
	return 0
}
