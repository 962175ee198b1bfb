package copies

import (
	"cmp"
	"slices"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// Sorted returns logs ordered by CommitLog, the origin before the replicas.
func Sorted(logs []api.Log) []api.Log {
	sorted := slices.Clone(logs)
	slices.SortStableFunc(sorted, func(x, y api.Log) int {
		return cmp.Or(
			cmp.Compare(x.Log, y.Log), cmp.Compare(x.Origin, y.Origin), cmp.Compare(x.Stream, y.Stream),
			cmp.Compare(roleOrder(x.Role), roleOrder(y.Role)), cmp.Compare(x.Region, y.Region))
	})
	return sorted
}

func roleOrder(r api.Role) int {
	if r == api.RoleOrigin {
		return 0
	}
	return 1
}

// commitLogOf returns the identity of l. It cannot be derived from the name of an adopted stream.
func commitLogOf(l api.Log) geo.CommitLog {
	if c, err := geo.ParseCommitLog(l.Stream); err == nil && c.Log == l.Log && c.Origin == l.Origin {
		return c
	}
	return geo.CommitLog{Log: l.Log, Queue: geo.SoleQueue, Origin: l.Origin}
}

// MissingNodes returns the nodes of a region that gossip no longer lists, but whose copies are reported as offline.
func MissingNodes(st *api.Status, r *api.Region) (names []string) {
	for i := range st.Logs {
		l := &st.Logs[i]
		for _, c := range l.Copies {
			known := slices.Contains(names, c.Node) || slices.ContainsFunc(r.Nodes, func(n api.Node) bool { return n.Name == c.Node })
			if l.Region == r.Name && c.Offline && !known {
				names = append(names, c.Node)
			}
		}
	}
	return names
}
