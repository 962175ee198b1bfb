package machine

import (
	"fmt"
	"strings"

	"geomq/geo"
)

func (m *Machine) describeHoles(unqueried []*holder) description {
	return description(fmt.Sprintf("%s is closed: %s, and offsets %s are missing in the middle. It waits for %s to report whether they have them, up to %s in total (open_wait). Start them or repair the network.",
		m.facts.Log, m.why(), list(m.holes.missing), names(unqueried), m.facts.RecoveryTimeout))
}

// describeDiverged and describeUnqueried explain why gaps are not repaired, and what to do.
func (m *Machine) describeDiverged(diverged *holder) string {
	return fmt.Sprintf("and cannot be repaired, because the copy in %s has diverged (%s%s): links that need them halt with cause gap. Repair that replica (geomq log repair), then restart the origin's node",
		diverged.region, diverged.contradicts, diverged.conflict)
}

func (m *Machine) describeUnqueried(unqueried []*holder) string {
	return fmt.Sprintf("and %s did not report whether it can serve them: links that need them halt with cause gap. Start it, then restart the origin's node, which fetches them or writes them off if no region has them (or skip them in each region: geomq link accept-gap)", names(unqueried))
}

func (m *Machine) describeWriteOff(nowhere geo.Ranges) description {
	return description(fmt.Sprintf("%s is closed: %s, which destroyed %d acknowledged entries in the middle of the log, at offsets %s. All regions have responded, and none has them: the loss is recorded as deletions, so that links continue. It opens automatically.",
		m.facts.Log, m.why(), nowhere.Len(), list(nowhere)))
}

func (m *Machine) describeRebuild() description {
	return description(fmt.Sprintf("%s is closed: %s, and offsets %s are missing in the middle, but other regions have them. They are fetched from those regions. It opens automatically; those regions must stay up.",
		m.facts.Log, m.why(), list(m.holes.missing)))
}

func (m *Machine) describePutBack(r geo.Range) description {
	return description(fmt.Sprintf("%s is closed: %s. Restoring %s, which only this region has, from its ledger; it opens automatically.", m.facts.Log, m.why(), r))
}

// maxListed limits the ranges listed in a message.
const maxListed = 5

func list(ranges geo.Ranges) string {
	var texts []string
	for _, r := range ranges[:min(len(ranges), maxListed)] {
		texts = append(texts, r.String())
	}
	if more := len(ranges) - maxListed; more > 0 {
		texts = append(texts, fmt.Sprintf("%d more ranges", more))
	}
	return strings.Join(texts, ", ")
}
