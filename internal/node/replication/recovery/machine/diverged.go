package machine

import (
	"fmt"
	"slices"

	"geomq/geo"
)

// A snapshot of a cluster's volumes can end with entries that were never committed. The cluster later discarded them and
// used their offsets for other entries, but the restored cluster commits them. The replicas then have the log's history,
// and the origin has to yield to them.

// compare returns a Compare for the next holder that may have other entries than an outdated origin.
func (m *Machine) compare() (Compare, bool) {
	outdated := m.facts.Checkpoint.Stale || !m.facts.Unverified.IsZero()
	if m.uncleanReason == "" || !outdated || !m.hasOriginalEntries() {
		return Compare{}, false
	}
	for _, h := range m.holders {
		if !h.current || !h.ready || !h.agrees() || h.compared != nil {
			continue
		}
		// The range begins with the last entry that the checkpoint shows to be committed.
		first := max(m.facts.Checkpoint.Seen, m.own.First, m.own.Epochs.Latest().First, h.extent.First)
		shared := geo.Range{First: first, Last: min(m.own.Last, m.reach(h.extent))}
		if shared.Len() > 0 {
			text := fmt.Sprintf("%s is closed: %s. Comparing its newest entries with those in %s.", m.facts.Log, m.why(), h.region)
			return Compare{Region: h.region, Range: shared, description: description(text)}, true
		}
	}
	return Compare{}, false
}

// hasOriginalEntries reports whether the log is as the Machine found it.
func (m *Machine) hasOriginalEntries() bool { return !m.pulled && m.holes.last == 0 }

// yield returns a Rebuild that replaces the origin's diverged entries, or a Wait for the regions that have to confirm it.
func (m *Machine) yield() (Decision, bool) {
	source := m.findHolder(func(h *holder) bool { return h.agrees() && h.compared != nil && h.compared.Differs > 0 })
	if source == nil || !m.hasOriginalEntries() {
		return nil, false
	}
	if unqueried := m.unqueried(true); len(unqueried) > 0 && m.elapsed < m.facts.RecoveryTimeout {
		return Wait{Until: m.facts.RecoveryTimeout, For: regions(unqueried), description: m.describeWait(unqueried, m.facts.RecoveryTimeout)}, true
	}
	diverged := geo.Range{First: source.compared.Differs, Last: m.own.Last}
	if !m.mayDiscard(diverged, source) {
		source.contradicts = fmt.Sprintf("its entry at offset %d differs", diverged.First)
		m.evaluate()
		return m.Decision(), true
	}
	rebuild := m.rebuild()
	rebuild.Diverged = diverged
	rebuild.Keep = without(rebuild.Keep, geo.Ranges{diverged})
	rebuild.description = description(fmt.Sprintf("%s is closed: %s, and its entries from offset %d on differ from those in %s. "+
		"They go to the ledger, and the log is fetched again. It opens automatically afterwards; that region must stay up.",
		m.facts.Log, m.why(), diverged.First, source.region))
	return rebuild, true
}

// mayDiscard reports whether source can replace the diverged entries, and nothing shows that they were committed.
func (m *Machine) mayDiscard(diverged geo.Range, source *holder) bool {
	replicated := slices.ContainsFunc(m.holders, func(h *holder) bool { return h.compared != nil && h.compared.Equal >= diverged.First })
	if replicated || diverged.First <= m.facts.Checkpoint.Seen {
		return false
	}
	return source.current && source.ready && source.scanned && len(source.missing) == 0 && m.holes.left == ""
}
