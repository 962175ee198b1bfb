package assess

import (
	"slices"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// configuredLog returns the log whose option confirm applies to a log.
func configuredLog(name geo.LogName) geo.LogName {
	name, _ = name.CutDelayed()
	return name
}

// findRPOZero returns the logs of a region that have RPO 0, or nil if there are none.
func findRPOZero(s *api.Status, region api.Region, all []*evidence) *api.RPOZero {
	if slices.ContainsFunc(s.Twins, func(d api.Duplicate) bool { return d.Region == region.Name }) {
		return nil // the other process may have acknowledged messages too
	}
	found := &api.RPOZero{All: true, Reported: region.State == api.RegionUnreachable || region.State == api.RegionUnknown}
	protected := map[geo.LogName]bool{}
	for _, e := range all {
		if e.region != region.Name {
			continue
		}
		if isRetired(e) {
			found.All = false
			continue
		}
		holds := hasRPOZero(s, e)
		if found.Reported {
			holds = hadRPOZero(e)
		}
		if hasOrphans(e) {
			holds = false
		}
		name := configuredLog(e.log)
		otherQueues, seen := protected[name]
		protected[name] = holds && (otherQueues || !seen)
	}
	for name, holds := range protected {
		if holds {
			found.Logs = append(found.Logs, name)
		} else {
			found.All = false
		}
	}
	if len(found.Logs) == 0 {
		return nil
	}
	slices.Sort(found.Logs)
	return found
}

// hasRPOZero reports whether the leader of a CommitLog says that it has RPO 0, and reachable replicas support that.
func hasRPOZero(s *api.Status, e *evidence) bool {
	if e.origin == nil || e.origin.Confirm == nil {
		return false
	}
	state := e.origin.Confirm
	if state.Reported || !state.RPOZero {
		return false
	}
	if missingReplicas(e, e.origin) < state.Regions {
		return true
	}
	// The leader also counts regions that have failed since they confirmed. If those may be the only ones with some
	// messages, the remaining replicas must not lag.
	return e.replicas && e.assess(*s).Safe == api.Safe
}

// hadRPOZero reports whether an unreachable origin had RPO 0 and no permission to give it up, and each acknowledged
// message is in a reachable region. The replicas may have received different events, so all must agree.
func hadRPOZero(e *evidence) bool {
	for _, l := range e.holders {
		state := l.Confirm
		if state == nil || !state.RPOZero || state.Fallback != fallbackRefuse {
			return false
		}
		// A permission that has expired by now was still valid when the origin was cut off. Otherwise the origin
		// would have reported its end.
		if !state.AdmittedUntil.IsZero() || missingReplicas(e, l) >= state.Regions {
			return false
		}
	}
	return len(e.holders) > 0
}

// hasOrphans reports whether a ledger has entries of a CommitLog that were not republished. They may have been
// acknowledged, and no other region may have them.
func hasOrphans(e *evidence) bool {
	isOpen := func(l *api.Log) bool { return l != nil && l.Ledger != nil && l.Ledger.Open > 0 }
	return isOpen(e.origin) || slices.ContainsFunc(e.holders, isOpen)
}

// missingReplicas counts the regions that should have a replica according to one holder, but report no usable one.
func missingReplicas(e *evidence, holder *api.Log) (missing int) {
	for _, region := range holder.Regions {
		reports := slices.ContainsFunc(e.holders, func(l *api.Log) bool { return l.Region == region && !l.Unknown })
		if region != e.region && !reports {
			missing++
		}
	}
	return missing
}

// isRetired reports whether a CommitLog is no longer written, for example because its origin was removed. It says nothing
// about the CommitLogs of the same log that are.
func isRetired(e *evidence) bool { return e.origin != nil && e.origin.State == api.LogRetired }

// rpoZeroCovers reports whether a CommitLog of the region has RPO 0. z may be nil.
func rpoZeroCovers(z *api.RPOZero, e *evidence) bool {
	return z != nil && !isRetired(e) && slices.Contains(z.Logs, configuredLog(e.log))
}

func describeRPOZero(z *api.RPOZero) string {
	var names []string
	for _, log := range z.Logs {
		names = append(names, string(log))
	}
	text := "RPO 0 for " + abbreviateNames(names, 0)
	if z.Reported {
		return text + " as last reported: no acknowledged message is lost, unless geomq log admit was run or confirm was changed there after it was cut off"
	}
	return text + ": every acknowledged message is in another region"
}
