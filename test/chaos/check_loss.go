package chaos

import (
	"fmt"
	"slices"
	"strings"

	"geomq/geo"
)

// lost groups a region's missing offsets by position. A missing prefix suggests retention or a late replica, and a
// missing postfix a truncated tail. The middle must never be missing.
type lost struct{ prefix, middle, postfix []uint64 }

// acknowledged reports acknowledged messages that are missing from a region although they exist, or must exist,
// elsewhere.
func (j *evaluation) acknowledged(holding Holding, at map[string]uint64, anywhere map[uint64]bool) {
	first, last := uint64(1), uint64(0)
	if n := len(holding.Entries); n > 0 {
		first, last = holding.Entries[0].Offset, holding.Entries[n-1].Offset
	}
	var l lost
	for key, offset := range j.acked {
		found, ok := at[key]
		switch {
		case ok && found != offset:
			j.broken.add("I4 ack", "I4: %s holds %s at offset %d, but it was acknowledged at %d", holding.Region, key, found, offset)
		case ok, j.excused(offset, anywhere):
		case offset < first:
			l.prefix = append(l.prefix, offset)
		case offset > last:
			l.postfix = append(l.postfix, offset)
		default:
			l.middle = append(l.middle, offset)
		}
	}
	j.reportMissing(holding.Region, "prefix", fmt.Sprintf("before its first offset %d", first), l.prefix)
	j.reportMissing(holding.Region, "middle", "inside the log", l.middle)
	j.reportMissing(holding.Region, "postfix", fmt.Sprintf("after its last offset %d", last), l.postfix)
}

func (j *evaluation) reportMissing(region, part, where string, offsets []uint64) {
	if len(offsets) > 0 {
		j.broken.add("I1 "+part, "I1: %s is missing %d acknowledged messages at offsets %s, %s (%s)", region, len(offsets), spans(offsets), where, part)
	}
}

// excused reports whether an acknowledged entry may be missing: its origin lost it before it was observed elsewhere, or
// a ledger holds it.
func (j *evaluation) excused(offset uint64, anywhere map[uint64]bool) bool {
	_, safe := j.holder(offset)
	return !anywhere[offset] && (j.kept(offset) || !safe)
}

// kept reports whether a ledger holds the entry at offset.
func (j *evaluation) kept(offset uint64) bool {
	_, ok := j.Ledger[offset]
	return ok
}

// shownOnly reports observed entries, acknowledged or not, that should have survived but are in no region.
func (j *evaluation) shownOnly(anywhere map[uint64]bool) {
	missing := map[string][]uint64{}
	for offset := range j.seen {
		if region, ok := j.holder(offset); ok && !anywhere[offset] && !j.kept(offset) {
			missing[region] = append(missing[region], offset)
		}
	}
	for region, offsets := range missing {
		slices.Sort(offsets)
		j.broken.add("I5 shown", "I5: no region holds offsets %s, although they were read in %s, whose disk is intact (first %s)", spans(offsets), region, j.seen[offsets[0]])
	}
}

// surplus reports ledger entries that are still in the log or were never published.
func (j *evaluation) surplus(anywhere map[uint64]bool) {
	for offset, id := range j.Ledger {
		switch {
		case anywhere[offset]:
			j.broken.add("I8 kept", "I8: a ledger holds %q at offset %d, where the log has an entry", id, offset)
		case len(j.sent) > 0 && !j.sent[j.name(id)]:
			j.broken.add("I8 sent", "I8: a ledger holds %q at offset %d, which nobody published", id, offset)
		}
	}
}

// settle counts the acknowledged messages that are in no log.
func (j *evaluation) settle(anywhere map[uint64]bool) {
	var nowhere []uint64
	for key, offset := range j.acked {
		switch {
		case anywhere[offset]:
		case j.kept(offset):
			j.account.Ledger++
			if id := j.Ledger[offset]; j.name(id) != key {
				j.broken.add("I4 ledger", "I4: a ledger holds %q at offset %d, but %s was acknowledged there", id, offset, key)
			}
		default:
			nowhere = append(nowhere, offset)
		}
	}
	j.account.Nowhere = ranges(nowhere)
}

// ranges merges offsets into ranges.
func ranges(offsets []uint64) geo.Ranges {
	var all geo.Ranges
	for _, o := range slices.Sorted(slices.Values(offsets)) {
		if n := len(all); n > 0 && uint64(all[n-1].Last)+1 >= o {
			all[n-1].Last = geo.Offset(o)
			continue
		}
		all = append(all, geo.Range{First: geo.Offset(o), Last: geo.Offset(o)})
	}
	return all
}

// spans formats the first few ranges of offsets.
func spans(offsets []uint64) string {
	all := ranges(offsets)
	texts := make([]string, 0, maxReported+1)
	for _, r := range all[:min(len(all), maxReported)] {
		if r.First == r.Last {
			texts = append(texts, fmt.Sprint(r.First))
		} else {
			texts = append(texts, fmt.Sprintf("%d–%d", r.First, r.Last))
		}
	}
	if more := len(all) - maxReported; more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more ranges", more))
	}
	return strings.Join(texts, ", ")
}

// Add adds the account of another log to a.
func (a *Account) Add(b Account) {
	a.Acked, a.Ledger = a.Acked+b.Acked, a.Ledger+b.Ledger
	a.Nowhere = append(a.Nowhere, b.Nowhere...) // offsets of different logs must not be merged
}
