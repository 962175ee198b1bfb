package admin

import (
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/states"
)

// regionTroubles tells of a region that another one works for, or of which nothing is heard.
func (s *Status) regionTroubles(r *Region) []Trouble {
	t := Trouble{Kind: TroubleRegion, Region: r.Name}
	switch r.Standing.State {
	case states.Suspect:
		t.Grave = s.At.Sub(r.Standing.Since) >= awayGrace // by then a majority would have decided
		t.Text = fmt.Sprintf("%s; where no majority can decide, a person does: geomq failover --from %s", r.Standing, r.Name)
	case states.Down:
		t.Grave = true
		t.Text = fmt.Sprintf("%s; start its nodes, and its work comes home", r.Standing)
		switch {
		case r.Standing.Forced:
			t.Text = fmt.Sprintf("%s; the failover was forced, and lasts until geomq failback %s", r.Standing, r.Name)
		case r.Standing.Impairment != "":
			t.Text = fmt.Sprintf("%s is down, %s stands in for it: %s; it can fail back once that is repaired", r.Name, r.Standing.StandIn, r.Standing.Impairment)
		}
	case states.Returning:
		t.Text = fmt.Sprintf("%s; its work comes home when it has caught up and been well for a while, or now: geomq failback %s", r.Standing, r.Name)
		if e := s.keepsAway(r.Name); e != nil {
			t.Text = fmt.Sprintf("%s; its work comes home when %s has what it lacks of %s. %s What helps: %s", r.Standing, e.To, e.From, e.Text, e.Command)
		}
	case states.Draining:
		t.Text = r.Standing.String()
	case states.Drained:
		t.Text = fmt.Sprintf("%s; it may be stopped, or brought back: geomq failback %s", r.Standing, r.Name)
	default:
		return nil
	}
	return []Trouble{t}
}

// keepsAway is the cap that holds entries back for which a region's work waits, or nil. For copies
// that rest it doesn't.
func (s *Status) keepsAway(region geo.Region) *Explanation {
	for _, other := range s.Regions {
		for _, e := range []*Explanation{s.Explain(other.Name, region), s.Explain(region, other.Name)} {
			if e != nil && e.By == HeldByCap {
				return e
			}
		}
	}
	return nil
}

// awayGrace is for how long a node may be silent before somebody should see to it: a
// restart takes less.
const awayGrace = 10 * time.Second

// away tells, once each, of nodes that are missing where several of a region keep its logs,
// and of witnesses.
func (s *Status) away() (all []Trouble) {
	for i := range s.Logs {
		l := &s.Logs[i]
		left := len(slices.DeleteFunc(slices.Clone(l.Copies), func(c Copy) bool { return c.Offline }))
		for _, c := range l.Copies {
			silent := time.Duration(c.SilentSeconds * float64(time.Second))
			told := slices.ContainsFunc(all, func(t Trouble) bool { return t.Region == l.Region && t.Node == c.Node })
			if !c.Offline || silent < awayGrace || told {
				continue
			}
			text := fmt.Sprintf("%s, a node of %s, has not answered for %s: start it", c.Node, l.Region, ago(silent))
			if slices.ContainsFunc(s.Disks, func(d Disk) bool { return d.Region == l.Region && d.Node == c.Node && d.State != DiskOK }) { // it has answered
				text = fmt.Sprintf("%s, a node of %s, has kept no copies for %s: see to its disk", c.Node, l.Region, ago(silent))
			}
			switch {
			case l.Election != nil && left < 2:
				text += "; without it the region has no copy to go on with"
			case l.Election == nil && len(l.Copies) > 2 && left <= len(l.Copies)/2:
				text += "; too few are left for the region's logs to take entries"
			case l.Election == nil && len(l.Copies) > 2 && left == len(l.Copies)/2+1:
				text += "; if another one dies, the region's logs take nothing"
			}
			all = append(all, Trouble{Kind: TroubleRegion, Grave: true, Region: l.Region, Node: c.Node, Text: text})
		}
	}
	for _, w := range s.Witnesses {
		if silent := time.Duration(w.SilentSeconds * float64(time.Second)); silent >= awayGrace {
			all = append(all, Trouble{Kind: TroubleRegion, Grave: true, Region: w.Name, Text: fmt.Sprintf(
				"%s, a witness, has not answered %s for %s: start it; a region that is lost meanwhile may have nobody to decide about it", w.Name, s.Region, ago(silent))})
		}
	}
	return all
}

// riskAge is how many seconds old an entry may be that is nowhere else, before somebody is woken: as in
// the alert GeomqRegionAtRisk.
const riskAge = 30

// risks tells of the regions with which such entries would be lost. One node alone doesn't know.
func (s *Status) risks() (all []Trouble) {
	if s.Scope != ScopeAll {
		return nil
	}
	for _, v := range s.Verdict.Regions {
		old := func(l LogVerdict) bool { return l.Reason == reasonBehind && (l.Seconds == nil || *l.Seconds > riskAge) }
		if !slices.ContainsFunc(v.Logs, old) {
			continue
		}
		text := fmt.Sprintf("%s is not safe to lose: %s %s nowhere else", v.Region, geo.Entries(v.Entries), geo.Are(v.Entries))
		if v.Seconds != nil {
			text += fmt.Sprintf(", the oldest for %s", ago(time.Duration(*v.Seconds*float64(time.Second))))
		}
		if e := s.nearest(v.Region); e != nil {
			text += fmt.Sprintf(". %s What helps: %s", e.Text, firstText(e.Command, fmt.Sprintf("geomq link explain %s:%s", e.From, e.To)))
		}
		all = append(all, Trouble{Kind: TroubleRisk, Grave: true, Region: v.Region, Text: text})
	}
	return all
}

// nearest is what holds back the copy of a region's logs that is least behind, or nil.
func (s *Status) nearest(origin geo.Region) *Explanation {
	var best *DeskCopy
	for _, c := range s.Desk().Copies {
		if c.From == origin && c.LagSeconds != nil && (best == nil || *c.LagSeconds < *best.LagSeconds) {
			best = &c
		}
	}
	if best == nil {
		return nil
	}
	return best.HeldBack
}
