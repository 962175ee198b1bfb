package master

import (
	"fmt"
	"slices"

	"geomq/geo/vote"
)

// legacyRefusal is the reason why a party of 0.5.0 is excluded once the state is large.
const legacyRefusal = "the region has more queues than version 0.5.0 can track, which is 62: upgrade that node"

// limit returns the number of logs that the voters can track. If a voter lowers it, why says so. The state must not
// outgrow a voter of 0.5.0, which could then no longer vote.
func (e *Election) limit() (logs int, why string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.cfg.Options.large || e.memory.large() {
		return vote.MaxLogs, ""
	}
	legacy := e.mayBeLegacy()
	if len(legacy) == 0 {
		return vote.MaxLogs, ""
	}
	return vote.LegacyMaxLogs, legacyHint(legacy)
}

// room returns the number of further logs that the voters can track, given that at least inUse are in use. why is as
// for limit.
func (e *Election) room(inUse int) (logs int, why string) {
	limit, why := e.limit()
	tracked := vote.MaxLogs - e.Status().FreeLogSlots
	return max(limit-max(tracked, inUse), 0), why
}

// claimObstacle returns why this party must not claim, or "". With a large configuration, it would win the election, but
// get no lease from voters of 0.5.0.
func (e *Election) claimObstacle() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.cfg.Options.large {
		return ""
	}
	legacy := e.mayBeLegacy()
	if 2*len(legacy) < len(e.cfg.Options.Voters) {
		return ""
	}
	return fmt.Sprintf("%s cannot become master with so many queues: %s", e.cfg.Self, legacyHint(legacy))
}

// mayBeLegacy returns the other voters that run 0.5.0, or have not been seen since this party started. mu must be held.
func (e *Election) mayBeLegacy() []vote.PeerID {
	return slices.DeleteFunc(slices.Clone(e.cfg.Options.Voters), func(id vote.PeerID) bool {
		p := e.peers[id]
		return id == e.cfg.Self || (p != nil && !p.lastSeen.IsZero() && !p.legacy)
	})
}

func legacyHint(legacy []vote.PeerID) string {
	return fmt.Sprintf("the limit is 62 queues while the voters %v run version 0.5.0 or have not been reached: upgrade or start them", legacy)
}
