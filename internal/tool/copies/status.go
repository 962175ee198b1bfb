package copies

import (
	"cmp"
	"slices"

	"geomq/admin"
	"geomq/geo"
)

// Sorted returns logs ordered by CommitLog, the origin before the replicas.
func Sorted(logs []admin.Log) []admin.Log {
	sorted := slices.Clone(logs)
	slices.SortStableFunc(sorted, func(x, y admin.Log) int {
		return cmp.Or(
			cmp.Compare(x.Log, y.Log), cmp.Compare(x.Origin, y.Origin), cmp.Compare(x.Stream, y.Stream),
			cmp.Compare(roleOrder(x.Role), roleOrder(y.Role)), cmp.Compare(x.Region, y.Region))
	})
	return sorted
}

func roleOrder(r admin.Role) int {
	if r == admin.RoleOrigin {
		return 0
	}
	return 1
}

// commitLogOf returns the identity of l. It cannot be derived from the name of an adopted stream.
func commitLogOf(l admin.Log) geo.CommitLog {
	if c, err := geo.ParseCommitLog(l.Stream); err == nil && c.Log == l.Log && c.Origin == l.Origin {
		return c
	}
	return geo.CommitLog{Log: l.Log, Queue: geo.SoleQueue, Origin: l.Origin}
}

// MissingNodes returns the nodes of a region that gossip no longer lists, but whose copies are reported as offline.
func MissingNodes(st *admin.Status, r *admin.Region) (names []string) {
	for i := range st.Logs {
		l := &st.Logs[i]
		for _, c := range l.Copies {
			known := slices.Contains(names, c.Node) || slices.ContainsFunc(r.Nodes, func(n admin.Node) bool { return n.Name == c.Node })
			if l.Region == r.Name && c.Offline && !known {
				names = append(names, c.Node)
			}
		}
	}
	return names
}
