package assess

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"geomq/geo"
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
	var lost []string
	home := geo.Region("")
	for i := range s.Buckets {
		b := &s.Buckets[i]
		for _, c := range b.Copies {
			if c.Problem != "" {
				all = append(all, api.Problem{Kind: api.ProblemLog, Region: c.Region, Log: b.Log, Text: fmt.Sprintf("bucket %s in %s: %s", b.Name, c.Region, c.Problem)})
			}
		}
		if s.Scope == api.ScopeAll && !slices.ContainsFunc(s.Regions, func(r api.Region) bool {
			return r.Name == b.Home && (r.State == api.RegionUp || r.State == api.RegionSlow)
		}) {
			lost, home = append(lost, string(b.Name)), b.Home
		}
	}
	if len(lost) > 0 {
		all = append(all, api.Problem{Kind: api.ProblemLog, Grave: true, Region: home, Text: fmt.Sprintf("buckets are read-only because their home region is down (%s): restart %s, or move them to another region (geomq bucket move --help)", strings.Join(lost, ", "), home)})
	}
	return all
}
