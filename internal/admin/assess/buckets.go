package assess

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
)

// mergeBuckets merges another node's bucket status into s. For each region, the first node that has the bucket wins. A
// problem is taken from any node, because only the leader of the bucket's log detects some of them.
func mergeBuckets(s *api.Status, all []api.Bucket) {
	for _, b := range all {
		at := slices.IndexFunc(s.Buckets, func(o api.Bucket) bool { return o.Name == b.Name })
		if at < 0 {
			s.Buckets = append(s.Buckets, b)
			continue
		}
		there := &s.Buckets[at]
		copies := slices.Clone(there.Copies)
		for _, c := range b.Copies {
			switch of := slices.IndexFunc(copies, func(o api.BucketCopy) bool { return o.Region == c.Region }); {
			case of < 0:
				copies = append(copies, c)
			case copies[of].State == api.BucketWaiting:
				c.Problem = cmp.Or(c.Problem, copies[of].Problem)
				copies[of] = c
			default:
				copies[of].Problem = cmp.Or(copies[of].Problem, c.Problem)
			}
		}
		there.Copies = copies
	}
}

// bucketHomeText lists the buckets that become read-only without region, or returns "".
func bucketHomeText(s *api.Status, region geo.Region) string {
	var names []string
	for i := range s.Buckets {
		if s.Buckets[i].Home == region {
			names = append(names, string(s.Buckets[i].Name))
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "; without it these buckets are read-only: " + abbreviateNames(names, 0)
}

// bucketProblems reports buckets that cannot be written and copies with problems.
func bucketProblems(s *api.Status) (all []api.Problem) {
	byHome := map[geo.Region][]string{}
	for i := range s.Buckets {
		b := &s.Buckets[i]
		for _, c := range b.Copies {
			if c.Problem != "" {
				all = append(all, api.Problem{Kind: api.ProblemLog, Region: c.Region, Log: b.Log, Text: fmt.Sprintf("bucket %s in %s: %s", b.Name, c.Region, c.Problem)})
			}
		}
		byHome[b.Home] = append(byHome[b.Home], string(b.Name))
	}
	if s.Scope != api.ScopeAll {
		return all
	}
	for _, home := range slices.Sorted(maps.Keys(byHome)) {
		if text := lostHomeText(s, home, byHome[home]); text != "" {
			all = append(all, api.Problem{Kind: api.ProblemLog, Grave: true, Region: home, Text: text})
		}
	}
	return all
}

// lostHomeText returns the advice for buckets whose home does not respond, or "" if it does.
func lostHomeText(s *api.Status, home geo.Region, buckets []string) string {
	var region api.Region // a removed region is not listed
	if at := slices.IndexFunc(s.Regions, func(r api.Region) bool { return r.Name == home }); at >= 0 {
		region = s.Regions[at]
	}
	names := strings.Join(buckets, ", ")
	switch {
	case region.State == api.RegionUp, region.State == api.RegionSlow:
		return ""
	case region.Standing.State == states.Suspect:
		return fmt.Sprintf("buckets are read-only here because their home region %s is unreachable (%s): it may still accept puts, which a move "+
			"would discard, so check it from another site with --admin before you restart it or move them (geomq bucket move --help)", home, names)
	}
	return fmt.Sprintf("buckets are read-only because their home region is down (%s): restart %s, or move them to another region (geomq bucket move --help)", names, home)
}
