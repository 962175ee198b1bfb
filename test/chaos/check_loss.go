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

// checkAcknowledged reports acknowledged messages that are missing from a region although they exist, or must exist,
// elsewhere.
func (j *evaluation) checkAcknowledged(logCopy LogCopy, at map[string]uint64, anywhere map[uint64]bool) {
	first, last := uint64(1), uint64(0)
	if n := len(logCopy.Entries); n > 0 {
		first, last = logCopy.Entries[0].Offset, logCopy.Entries[n-1].Offset
	}
	var l lost
	for key, offset := range j.acked {
		found, ok := at[key]
		switch {
		case ok && found != offset:
			j.broken.add("I4 ack", "I4: %s holds %s at offset %d, but it was acknowledged at %d", logCopy.Region, key, found, offset)
		case ok, j.mayBeMissing(offset, anywhere):
		case offset < first:
			l.prefix = append(l.prefix, offset)
		case offset > last:
			l.postfix = append(l.postfix, offset)
		default:
			l.middle = append(l.middle, offset)
		}
	}
	j.reportMissing(logCopy.Region, "prefix", fmt.Sprintf("before its first offset %d", first), l.prefix)
	j.reportMissing(logCopy.Region, "middle", "inside the log", l.middle)
	j.reportMissing(logCopy.Region, "postfix", fmt.Sprintf("after its last offset %d", last), l.postfix)
}

func (j *evaluation) reportMissing(region, part, where string, offsets []uint64) {
	if len(offsets) > 0 {
		j.broken.add("I1 "+part, "I1: %s is missing %d acknowledged messages at offsets %s, %s (%s)", region, len(offsets), spans(offsets), where, part)
	}
}

// mayBeMissing reports whether an acknowledged entry may be missing: its origin lost it before it was observed elsewhere, or
// a ledger holds it.
func (j *evaluation) mayBeMissing(offset uint64, anywhere map[uint64]bool) bool {
	_, safe := j.holder(offset)
	return !anywhere[offset] && (j.inLedger(offset) || !safe)
}

// inLedger reports whether a ledger holds the entry at offset.
func (j *evaluation) inLedger(offset uint64) bool {
	_, ok := j.Ledger[offset]
	return ok
}

// checkObserved reports observed entries, acknowledged or not, that should have survived but are in no region.
func (j *evaluation) checkObserved(anywhere map[uint64]bool) {
	missing := map[string][]uint64{}
	for offset := range j.seen {
		if region, ok := j.holder(offset); ok && !anywhere[offset] && !j.inLedger(offset) {
			missing[region] = append(missing[region], offset)
		}
	}
	for region, offsets := range missing {
		slices.Sort(offsets)
		j.broken.add("I5 shown", "I5: no region holds offsets %s, although they were read in %s, whose disk is intact (first %s)", spans(offsets), region, j.seen[offsets[0]])
	}
}

// checkLedgers reports ledger entries that are still in the log or were never published.
func (j *evaluation) checkLedgers(anywhere map[uint64]bool) {
	for offset, id := range j.Ledger {
		switch {
		case anywhere[offset]:
			j.broken.add("I8 kept", "I8: a ledger holds %q at offset %d, where the log has an entry", id, offset)
		case len(j.sent) > 0 && !j.sent[j.name(id)]:
			j.broken.add("I8 sent", "I8: a ledger holds %q at offset %d, which nobody published", id, offset)
		}
	}
}

// countLosses counts the acknowledged messages that are in no log.
func (j *evaluation) countLosses(anywhere map[uint64]bool) {
	var nowhere []uint64
	for key, offset := range j.acked {
		switch {
		case anywhere[offset]:
		case j.inLedger(offset):
			j.account.Ledger++
			if id := j.Ledger[offset]; j.name(id) != key {
				j.broken.add("I4 ledger", "I4: a ledger holds %q at offset %d, but %s was acknowledged there", id, offset, key)
			}
		default:
			nowhere = append(nowhere, offset)
		}
	}
	j.account.Lost = ranges(nowhere)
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
func (a *LossSummary) Add(b LossSummary) {
	a.Acked, a.Ledger = a.Acked+b.Acked, a.Ledger+b.Ledger
	a.Lost = append(a.Lost, b.Lost...) // offsets of different logs must not be merged
}
