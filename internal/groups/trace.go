package groups

import (
	"geomq/admin"
	"geomq/geo"
	"geomq/geo/group"
)

// Traces reports the groups' state of individual messages, as known in this region.
type Traces struct{ *Coordinator }

// Of returns the state of e in each group that consumes it.
func (t Traces) Of(e *admin.TracedEntry) (all []admin.TracedGroup) {
	log, err := geo.ParseCommitLog(e.Log)
	if err != nil {
		return nil
	}
	definitions, _ := t.Positions.Definitions()
	for _, g := range definitions {
		if g.Deleted || !g.Filter().Matches(e.Subject) {
			continue
		}
		regions := []geo.Region{log.Origin}
		if g.Scope == group.Everywhere {
			regions = t.Config.Regions
		}
		for _, region := range regions {
			part := g.PartOf(log, region)
			start := g.Start(part)
			share := t.Positions.Share(PositionKey{Group: g.Name, Part: part}, start, region)
			state := admin.TracedOpen
			if e.Offset <= start.Floor {
				state = admin.TracedPassed
			} else if share.Done.Contains(e.Offset) {
				state = admin.TracedDone
			}
			all = append(all, admin.TracedGroup{Name: g.Name, Region: share.Turn.Region, State: state})
		}
	}
	return all
}
