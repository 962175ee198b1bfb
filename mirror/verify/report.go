package verify

import (
	"fmt"
	"strings"

	"geomq/geo"
)

// Outcome is the overall result of a Report.
type Outcome string

const (
	// Clean means that every compared offset is equal in all holders and matches the seals.
	Clean Outcome = "clean"
	// Different means that the entries at some offset differ or do not match a seal, or that a replica has offsets that
	// its origin has lost.
	Different Outcome = "different"
	// Incomplete means that no difference was found, but a holder could not be read to the end, or the holders have no
	// offset in common.
	Incomplete Outcome = "incomplete"
)

// Report is the result of a verification.
type Report struct {
	Stream  string  `json:"stream"`
	Outcome Outcome `json:"outcome"`
	// Quick indicates that stored seals were compared in place of the entries of sealed blocks.
	Quick bool `json:"quick,omitempty"`
	// Compared is the range that all readable holders have, Offsets is how much of it was read, and Entries is the
	// highest number of entries that any holder has in it.
	Compared geo.Range `json:"compared"`
	Offsets  uint64    `json:"offsets"`
	Entries  uint64    `json:"entries"`
	// Seals counts the seals that were compared with entries or, if Quick is set, with each other.
	Seals   uint64         `json:"seals"`
	Holders []HolderReport `json:"holders"`
	// NotComparable lists the ranges that some holder no longer has, or does not have yet.
	NotComparable []MissingRange `json:"not_comparable,omitempty"`
	// DifferingBlocks counts the blocks that differ. Differences describes the first Drill of them.
	DifferingBlocks uint64       `json:"differing_blocks"`
	Differences     []Difference `json:"differences,omitempty"`
}

// HolderReport describes one holder's copy.
type HolderReport struct {
	Region geo.Region `json:"region"`
	Origin bool       `json:"origin"`
	Extent geo.Extent `json:"extent"`
	// BehindBy is its lag behind the longest holder, in offsets.
	BehindBy uint64 `json:"behind_by"`
	// Problem is the reason why it could not be read completely.
	Problem string `json:"problem,omitempty"`
}

// MissingRange is a range that one holder is missing and another has.
type MissingRange struct {
	Region geo.Region `json:"region"`
	Range  geo.Range  `json:"range"`
	// Reason is ReasonTrimmed, ReasonBehind, ReasonLost or ReasonTrimming.
	Reason string `json:"reason"`
}

// Reasons why a range is missing.
const (
	ReasonTrimmed  = "trimmed"
	ReasonBehind   = "not there yet"
	ReasonLost     = "it is the origin and has lost them"
	ReasonTrimming = "trimmed while it was verified"
)

// Difference describes a block in which holders differ or do not match a seal.
type Difference struct {
	Block geo.Block `json:"block"`
	// Range is the part of the block that was compared.
	Range geo.Range `json:"range"`
	// First is the first offset at which holders differ. It is 0 if they agree with each other (see BreakSeal), or
	// agreed when they were read again. Offsets counts the differing offsets.
	First   geo.Offset `json:"first"`
	Offsets uint64     `json:"offsets"`
	// Unread indicates that a holder stopped responding before all offsets were compared, so First may be 0 or too
	// high.
	Unread bool `json:"unread,omitempty"`
	// Sides groups the holders by their entry at First.
	Sides []Side `json:"sides,omitempty"`
	// BreakSeal lists the holders whose block does not match their seal.
	BreakSeal []geo.Region `json:"break_seal,omitempty"`
}

// Side is a group of holders that agree.
type Side struct {
	// Digest is the entry's digest in hexadecimal, or empty if the entry is missing.
	Digest  string       `json:"digest,omitempty"`
	Regions []geo.Region `json:"regions"`
	// Origin reports whether the group includes the log's origin, and Majority whether it has more than half of the
	// holders that replied.
	Origin   bool `json:"origin"`
	Majority bool `json:"majority"`
}

// String describes the difference, for example "offset 7 differs: us-east (with the origin) has 0f3c…, eu-west
// has no entry; 3 offsets differ in 1…1024".
func (d Difference) String() string {
	var b strings.Builder
	switch {
	case d.First != 0:
		count := fmt.Sprintf("%d offsets differ", d.Offsets)
		if d.Offsets == 1 {
			count = "1 offset differs"
		}
		fmt.Fprintf(&b, "offset %d differs: %s; %s in %s", d.First, joinSides(d.Sides), count, d.Range)
	case len(d.BreakSeal) == 0 && d.Unread:
		fmt.Fprintf(&b, "%s differs; a holder stopped answering before the offset was found: verify again", d.Range)
	case len(d.BreakSeal) == 0:
		fmt.Fprintf(&b, "%s differed once and not when it was read again: check the disks and memory of the holders", d.Range)
	default:
		fmt.Fprintf(&b, "%s is equal in all holders that could be read", d.Range)
	}
	for _, region := range d.BreakSeal {
		fmt.Fprintf(&b, "; the entries of %s do not match its seal", region)
	}
	return b.String()
}

func joinSides(sides []Side) string {
	parts := make([]string, len(sides))
	for i, s := range sides {
		parts[i] = s.String()
	}
	return strings.Join(parts, ", ")
}

// String describes the group, for example "us-east+eu-west (with the origin) has 0f3c…".
func (s Side) String() string {
	names := make([]string, len(s.Regions))
	for i, r := range s.Regions {
		names[i] = string(r)
	}
	text := strings.Join(names, "+")
	if s.Origin {
		text += " (with the origin)"
	}
	if s.Digest == "" {
		return text + " has no entry"
	}
	return text + " has " + s.Digest
}

// lost returns the tail that the origin has lost, or nil.
func (r Report) lost() *MissingRange {
	for i := range r.NotComparable {
		if r.NotComparable[i].Reason == ReasonLost {
			return &r.NotComparable[i]
		}
	}
	return nil
}

// String summarises the report in one line.
func (r Report) String() string {
	switch {
	case r.Outcome == Different && len(r.Differences) == 0:
		return fmt.Sprintf("%s: DIFFERENT, %s has lost %s", r.Stream, r.lost().Region, r.lost().Range)
	case r.Outcome == Different:
		return fmt.Sprintf("%s: DIFFERENT in %d blocks; %s", r.Stream, r.DifferingBlocks, r.Differences[0])
	case r.Outcome == Incomplete:
		return fmt.Sprintf("%s: INCOMPLETE, %s compared: %s", r.Stream, r.Compared, r.missing())
	}
	return fmt.Sprintf("%s: clean, %s equal in %d holders, %d entries, %d seals", r.Stream, r.Compared, len(r.Holders), r.Entries, r.Seals)
}

// missing returns the reason why the report is incomplete.
func (r Report) missing() string {
	for _, h := range r.Holders {
		if h.Problem != "" {
			return fmt.Sprintf("%s could not be read: %s", h.Region, h.Problem)
		}
	}
	return "no offset is held by all holders"
}
