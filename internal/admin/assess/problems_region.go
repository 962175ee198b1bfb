package assess

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
)

// regionProblems reports a region that is suspect or has failed over.
func regionProblems(s *api.Status, r *api.Region) []api.Problem {
	p := api.Problem{Kind: api.ProblemRegion, Region: r.Name}
	switch r.Standing.State {
	case states.Suspect:
		p.Grave = s.At.Sub(r.Standing.Since) >= offlineGracePeriod // a majority would have decided by now
		p.Text = fmt.Sprintf("%s; if no majority can decide, fail over manually: geomq failover --from %s", r.Standing, r.Name)
		if r.ManualFailover {
			p.Text = fmt.Sprintf("%s; failover.takeover is manual, so it will not fail over until you run: geomq failover --from %s", r.Standing, r.Name)
		}
		if hasThirdSite := len(s.Regions)+len(s.Witnesses) > 2; hasThirdSite && r.Standing.Impairment == "" {
			p.Text += ". Check a third site with --admin first: if the region is up there, only one path is cut, and it needs no failover"
		}
	case states.Down:
		p.Grave = true
		p.Text = fmt.Sprintf("%s; start its nodes and it fails back", r.Standing)
		switch {
		case r.Standing.Forced:
			p.Text = fmt.Sprintf("%s; the failover was forced, and lasts until geomq failback %s", r.Standing, r.Name)
		case r.Standing.Impairment != "":
			p.Text = fmt.Sprintf("%s is down and has failed over to %s: %s; it can fail back once that is repaired", r.Name, r.Standing.StandIn, r.Standing.Impairment)
		}
	case states.Returning:
		p.Text = fmt.Sprintf("%s; it fails back after it has been up to date and healthy for at least failover.home_after, or now with: geomq failback %s", r.Standing, r.Name)
		if e := failbackBlocker(s, r.Name); e != nil {
			p.Text = fmt.Sprintf("%s; it fails back once %s has caught up with %s. %s Fix: %s", r.Standing, e.To, e.From, e.Text, e.Command)
		}
	case states.Draining:
		p.Text = r.Standing.String()
	case states.Drained:
		p.Text = fmt.Sprintf("%s; it may be stopped, or brought back: geomq failback %s", r.Standing, r.Name)
	default:
		return nil
	}
	return []api.Problem{p}
}

// failbackBlocker returns the rate limit that delays a region's failback, or nil. Failback does not wait for paused
// links.
func failbackBlocker(s *api.Status, region geo.Region) *api.Explanation {
	for _, other := range s.Regions {
		for _, e := range []*api.Explanation{s.Explain(other.Name, region), s.Explain(region, other.Name)} {
			if e != nil && e.By == api.HeldByCap {
				return e
			}
		}
	}
	return nil
}

// unsupportedVersion matches the releases that cannot run beside this one.
var unsupportedVersion = regexp.MustCompile(`^v?0\.[1-4]\.`)

// unsupportedNodes reports the running nodes of releases before 0.5.0.
func unsupportedNodes(s *api.Status) (all []api.Problem) {
	for _, r := range s.Regions {
		for _, n := range r.Nodes {
			if n.Answering && unsupportedVersion.MatchString(n.Version) {
				text := fmt.Sprintf("%s, a node of %s, runs geomq %s, which cannot run beside this version: upgrade it to 0.5.0 first", n.Name, r.Name, n.Version)
				all = append(all, api.Problem{Kind: api.ProblemConfiguration, Grave: true, Region: r.Name, Node: n.Name, Text: text})
			}
		}
	}
	return all
}

// offlineGracePeriod is how long a node may be unreachable before it is reported. A restart takes less.
const offlineGracePeriod = 10 * time.Second

// offlineNodes reports each unreachable witness, and each unreachable node of a region with several copies.
func offlineNodes(s *api.Status) (all []api.Problem) {
	for i := range s.Logs {
		l := &s.Logs[i]
		left := len(slices.DeleteFunc(slices.Clone(l.Copies), func(c api.Copy) bool { return c.Offline }))
		for _, c := range l.Copies {
			offline := time.Duration(c.SilentSeconds * float64(time.Second))
			reported := slices.ContainsFunc(all, func(p api.Problem) bool { return p.Region == l.Region && p.Node == c.Node })
			if !c.Offline || offline < offlineGracePeriod || reported {
				continue
			}
			text := fmt.Sprintf("%s, a node of %s, has not responded for %s: start it", c.Node, l.Region, api.FormatAge(offline))
			if slices.ContainsFunc(s.Disks, func(d api.Disk) bool { return d.Region == l.Region && d.Node == c.Node && d.State != api.DiskOK }) { // it did respond
				text = fmt.Sprintf("%s, a node of %s, has not replicated for %s: check its disk", c.Node, l.Region, api.FormatAge(offline))
			}
			switch {
			case l.Election != nil && left < 2:
				text += "; without it the region has no copy to fail over to"
			case l.Election == nil && len(l.Copies) > 2 && left <= len(l.Copies)/2:
				text += "; too few nodes are left for the region's logs to accept writes"
			case l.Election == nil && len(l.Copies) > 2 && left == len(l.Copies)/2+1:
				text += "; if another one fails, the region's logs stop accepting writes"
			}
			all = append(all, api.Problem{Kind: api.ProblemRegion, Grave: true, Region: l.Region, Node: c.Node, Text: text})
		}
	}
	for _, w := range s.Witnesses {
		if offline := time.Duration(w.SilentSeconds * float64(time.Second)); offline >= offlineGracePeriod {
			all = append(all, api.Problem{Kind: api.ProblemRegion, Grave: true, Region: w.Name, Text: fmt.Sprintf(
				"%s, a witness, has not responded to %s for %s: start it; until then, a region failure may leave no quorum for failover", w.Name, s.Region, api.FormatAge(offline))})
		}
	}
	return all
}

// riskAge is the age in seconds at which an unreplicated entry becomes critical. It matches the alert
// GeomqRegionAtRisk.
const riskAge = 30

// riskProblems reports regions with unreplicated entries older than riskAge. It requires ScopeAll.
func riskProblems(s *api.Status) (all []api.Problem) {
	if s.Scope != api.ScopeAll {
		return nil
	}
	for _, region := range s.Verdict.Regions {
		old := func(l api.LogAssessment) bool {
			return l.Reason == reasonBehind && (l.Seconds == nil || *l.Seconds > riskAge)
		}
		if !slices.ContainsFunc(region.Logs, old) {
			continue
		}
		text := fmt.Sprintf("%s is not safe to lose: %s %s not replicated", region.Region, geo.Entries(region.Entries), geo.Are(region.Entries))
		if region.Seconds != nil {
			text += fmt.Sprintf(", the oldest for %s", api.FormatAge(time.Duration(*region.Seconds*float64(time.Second))))
		}
		if e := nearestCopy(s, region.Region); e != nil {
			text += fmt.Sprintf(". %s Fix: %s", e.Text, cmp.Or(e.Command, fmt.Sprintf("geomq link explain %s:%s", e.From, e.To)))
		}
		all = append(all, api.Problem{Kind: api.ProblemRisk, Grave: true, Region: region.Region, Text: text})
	}
	return all
}

// nearestCopy explains the bottleneck of origin's least-lagging replica, or returns nil.
func nearestCopy(s *api.Status, origin geo.Region) *api.Explanation {
	var best *api.DashboardLinks
	for _, c := range s.Dashboard().Copies {
		if c.From == origin && c.LagSeconds != nil && (best == nil || *c.LagSeconds < *best.LagSeconds) {
			best = &c
		}
	}
	if best == nil {
		return nil
	}
	return best.HeldBack
}

// outOfSyncGracePeriod is how long a copy may be out of sync before it is reported. Catching up after a restart usually takes less.
const outOfSyncGracePeriod = 30 * time.Second

// laggingCopies reports each broker that responds, but has a copy that stays out of sync. That copy cannot replace another one.
func laggingCopies(s *api.Status) (all []api.Problem) {
	for i := range s.Logs {
		l := &s.Logs[i]
		for _, c := range l.Copies {
			lasted := time.Duration(c.OutOfSyncSeconds * float64(time.Second))
			reported := slices.ContainsFunc(all, func(p api.Problem) bool { return p.Region == l.Region && p.Node == c.Node })
			if lasted < outOfSyncGracePeriod || reported {
				continue
			}
			text := fmt.Sprintf("the copy of %s on %s, a node of %s, has been out of sync for %s: stop no other broker until it has caught up; "+
				"if its diff in geomq status does not shrink, check its disk and its network", l.Stream, c.Node, l.Region, api.FormatAge(lasted))
			all = append(all, api.Problem{Kind: api.ProblemRegion, Grave: true, Region: l.Region, Node: c.Node, Text: text})
		}
	}
	return all
}
