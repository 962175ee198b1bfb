package assess

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// dedupeRetired keeps one row per retired log and region. It drops logs that another node of the region still
// configures.
func dedupeRetired(s *api.Status) {
	type key struct {
		stream string
		region geo.Region
	}
	rows := slices.DeleteFunc(s.Retired, func(l api.Log) bool {
		return slices.ContainsFunc(s.Logs, func(o api.Log) bool { return o.Stream == l.Stream && o.Region == l.Region })
	})
	if len(rows) == 0 {
		s.Retired = nil
		return
	}
	s.Retired = dedupe(rows, func(l api.Log) key { return key{l.Stream, l.Region} }, func(a, b api.Log) api.Log {
		if b.Last > a.Last {
			return b
		}
		return a
	}, func(a, b api.Log) int {
		return cmp.Or(cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Region, b.Region))
	})
}

// addRetired adds retired logs and logs without an origin to the evidence, ignoring copies of logs that their origin
// still writes. If the origin has no copy left, the region with the most entries takes its place.
func addRetired(s *api.Status, byStream map[string]*evidence) {
	rows := slices.Clone(s.Retired)
	for _, l := range s.Logs {
		if l.NoOrigin && !l.Unknown {
			l.State = api.LogRetired
			rows = append(rows, l)
		}
	}
	slices.SortStableFunc(rows, func(a, b api.Log) int {
		if (a.Region == a.Origin) != (b.Region == b.Origin) {
			return map[bool]int{true: -1, false: 1}[a.Region == a.Origin]
		}
		return cmp.Compare(b.Last, a.Last)
	})
	for i := range rows {
		l := &rows[i]
		switch e := byStream[l.Stream]; {
		case l.View(), l.Log.Internal():
		case e != nil:
			originRetired := e.origin != nil && e.origin.State == api.LogRetired
			if l.Region == l.Origin || originRetired {
				e.addLog(l)
			}
		case l.Region == l.Origin || l.Entries > 0:
			c, _ := geo.ParseCommitLog(l.Stream) // validated by its region
			byStream[l.Stream] = &evidence{
				log: l.Log, queue: l.Queue, region: l.Region, origin: l, head: l.Last, fresh: true, epochs: l.Epochs, numbered: c.Queue != geo.SoleQueue,
			}
		}
	}
}

// allResponded reports whether all configured regions responded.
func allResponded(s *api.Status) bool {
	return s.Scope == api.ScopeAll && !slices.ContainsFunc(s.Regions, func(r api.Region) bool { return r.Configured && r.State != api.RegionUp })
}

// retiredData is a region's data for a log that it is not configured to hold.
type retiredData struct {
	entries uint64
	streams []string
	why     string
	// alone counts its own entries that no other region has.
	alone uint64
	// foreign means that all its origins have left the deployment.
	foreign bool
}

// retiredLogs reports entries in regions that are not configured to hold their log. If a region holds the log, entries from
// removed origins are part of it.
func retiredLogs(s *api.Status) (all []api.Problem) {
	type place struct {
		log    geo.LogName
		region geo.Region
	}
	found := map[place]*retiredData{}
	for i := range s.Retired {
		l := &s.Retired[i]
		if l.View() || l.Log.Internal() || l.Entries == 0 || slices.ContainsFunc(s.Logs, func(o api.Log) bool { return o.Log == l.Log && o.Region == l.Region }) {
			continue
		}
		at := place{l.Log, l.Region}
		if found[at] == nil {
			found[at] = &retiredData{foreign: true}
		}
		f := found[at]
		f.entries += l.Entries
		f.streams = append(f.streams, l.Stream)
		f.why = l.Problem
		f.alone += onlyThere(s, l)
		f.foreign = f.foreign && !slices.ContainsFunc(s.Regions, func(r api.Region) bool { return r.Name == l.Origin })
	}
	for _, at := range slices.SortedFunc(maps.Keys(found), func(a, b place) int {
		return cmp.Or(cmp.Compare(a.log, b.log), cmp.Compare(a.region, b.region))
	}) {
		if f := found[at]; !f.foreign {
			all = append(all, api.Problem{Kind: api.ProblemLog, Region: at.region, Log: string(at.log), Text: f.describe(at.log, at.region)})
		}
	}
	return all
}

// onlyThere counts the entries of a retired log that only its origin has. It returns 0 unless all regions responded.
func onlyThere(s *api.Status, l *api.Log) uint64 {
	if l.Region != l.Origin || !allResponded(s) {
		return 0
	}
	last := l.First - 1
	for _, o := range slices.Concat(s.Logs, s.Retired) {
		if o.Stream == l.Stream && o.Region != l.Region {
			last = max(last, o.Last)
		}
	}
	if last >= l.Last {
		return 0
	}
	return min(l.Entries, l.Epochs.Between(last, l.Last))
}

func (d *retiredData) describe(log geo.LogName, region geo.Region) string {
	text := fmt.Sprintf("%s still stores %s of %s, which it is not configured to hold: %s; ", region, geo.Entries(d.entries), api.JoinNames(d.streams), d.why)
	if d.alone > 0 {
		return text + fmt.Sprintf("%s in no other region: to replicate them, assign %s to %s in all configurations again, start the nodes, and before removing it run: geomq log retire %s --region %s",
			countedAre(d.alone), log, region, log, region)
	}
	return text + fmt.Sprintf("fix that to keep using the log, or delete it there: geomq log remove %s --region %s", log, region)
}
