package assess

import (
	"cmp"
	"slices"

	"geomq/internal/admin/api"
)

// dedupe joins rows with equal keys and returns a sorted, non-nil slice.
func dedupe[T any, K comparable](rows []T, key func(T) K, join func(a, b T) T, compare func(a, b T) int) []T {
	byKey := map[K]T{}
	for _, row := range rows {
		if old, ok := byKey[key(row)]; ok {
			row = join(old, row)
		}
		byKey[key(row)] = row
	}
	out := make([]T, 0, len(byKey))
	for _, row := range byKey {
		out = append(out, row)
	}
	slices.SortFunc(out, compare)
	return out
}

// DedupeLogs keeps one row per log and holder, with the highest offset and the authoritative state.
func DedupeLogs(logs []api.Log) []api.Log {
	return dedupe(logs, func(l api.Log) copyID { return copyID{l.Stream, l.Region} }, func(a, b api.Log) api.Log {
		newest, authoritative := a, better(a, b)
		if b.Last > a.Last || a.Unknown {
			newest = b
		}
		newest.State = authoritative.State
		newest.Problem = authoritative.Problem
		newest.Led = authoritative.Led
		newest.Opening = authoritative.Opening
		newest.Fenced = authoritative.Fenced
		newest.Election = mergeElections(a.Election, b.Election)
		if newest.Election != nil {
			newest.Copies = joinCopies(a.Copies, b.Copies)
		}
		newest.Confirm = mergeConfirm(&a, &b)
		newest.Term = max(a.Term, b.Term)
		newest.Ledger = addLedgerCounts(a.Ledger, b.Ledger)
		fillLog(&newest, a)
		fillLog(&newest, b)
		return newest
	}, func(a, b api.Log) int {
		return cmp.Or(cmp.Compare(a.Log, b.Log), cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Origin, b.Origin), cmp.Compare(a.Region, b.Region))
	})
}

// logRank ranks the states that a region's nodes report for a log. Being open outranks being unavailable at one broker,
// and a fault of the log itself outranks both.
var logRank = map[api.LogState]int{api.LogWaiting: 1, api.LogOpening: 2, api.LogOpen: 3, api.LogClosed: 3, api.LogRetired: 4, api.LogMigrating: 4, api.LogFenced: 4, api.LogHalted: 5, api.LogConflict: 6}

// better returns the row with the authoritative State. If the log has a single master, that is the master's row.
func better(a, b api.Log) api.Log {
	singleCopy := len(a.Copies) == 1 && len(b.Copies) == 1
	singleMaster := a.Election != nil || singleCopy
	switch {
	case singleMaster && a.Led != b.Led:
		if b.Led {
			return b
		}
	case logRank[b.State] > logRank[a.State], logRank[b.State] == logRank[a.State] && a.Problem == "":
		return b
	}
	return a
}

// mergeElections combines the reports of two nodes of a region, preferring the later term.
func mergeElections(a, b *api.Election) *api.Election {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	case b.Term > a.Term:
		return b
	case b.Term == a.Term && b.Text == "":
		return b // it knows the master of this term
	}
	return a
}

// joinCopies merges the copies reported by a region's nodes. A node's own report overrides another node's claim that it
// is offline.
func joinCopies(a, b []api.Copy) []api.Copy {
	return dedupe(slices.Concat(a, b), func(c api.Copy) string { return c.Node }, func(a, b api.Copy) api.Copy {
		if b.Offline {
			return a
		}
		return b
	}, func(a, b api.Copy) int {
		if a.Master != b.Master {
			if a.Master {
				return -1
			}
			return 1
		}
		return cmp.Compare(a.Node, b.Node)
	})
}

// mergeConfirm returns the better-informed Confirm of two nodes of a region. The leader's is current, whereas the others
// know only its last event. A deposed leader may not have noticed its successor yet.
func mergeConfirm(a, b *api.Log) *api.Confirmation {
	var preferB bool
	switch {
	case a.Confirm == nil || b.Confirm == nil:
		preferB = a.Confirm == nil
	case a.Confirm.Reported != b.Confirm.Reported:
		preferB = a.Confirm.Reported
	case !a.Confirm.Reported && a.Term != b.Term:
		preferB = b.Term > a.Term
	default:
		preferB = b.Confirm.Since.After(a.Confirm.Since)
	}
	if preferB {
		return b.Confirm
	}
	return a.Confirm
}

// addLedgerCounts combines the counts of two nodes of a region. Separate ledgers add up; a shared one counts once.
func addLedgerCounts(a, b *api.LedgerCount) *api.LedgerCount {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	if len(a.Nodes) == 0 && len(b.Nodes) == 0 {
		return a // the nodes share one ledger
	}
	if slices.ContainsFunc(b.Nodes, func(node string) bool { return slices.Contains(a.Nodes, node) }) {
		return a
	}
	nodes := slices.Concat(a.Nodes, b.Nodes)
	slices.Sort(nodes)
	return &api.LedgerCount{Entries: a.Entries + b.Entries, Open: a.Open + b.Open, Nodes: nodes}
}

// fillLog copies to l the fields that only one node of a region knows: only the leader scrubs, and the nodes' files may differ.
func fillLog(l *api.Log, other api.Log) {
	if l.Scrub == nil {
		l.Scrub = other.Scrub
	}
	if l.Taking == nil {
		l.Taking = other.Taking
	}
	l.Note = cmp.Or(l.Note, other.Note)
	for _, r := range other.Damaged {
		l.Damaged = l.Damaged.Add(r)
	}
	for _, r := range other.Lacking {
		l.Lacking = l.Lacking.Add(r)
	}
}

// DedupeLinks returns one report for each link.
func DedupeLinks(links []api.Link) []api.Link {
	return dedupe(links, func(l api.Link) copyID { return copyID{l.Stream, l.To} }, func(a, b api.Link) api.Link {
		if cmp.Or(cmp.Compare(linkRank[b.State], linkRank[a.State]), b.Since.Compare(a.Since)) > 0 {
			return b
		}
		return a
	}, func(a, b api.Link) int {
		return cmp.Or(cmp.Compare(a.Log, b.Log), cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Origin, b.Origin), cmp.Compare(a.To, b.To))
	})
}

// linkRank ranks the states that a region's nodes report for a link. The node that runs the link is the best informed.
var linkRank = map[api.LinkState]int{api.LinkStreaming: 5, api.LinkHalted: 4, api.LinkHandshake: 3, api.LinkConnecting: 2, api.LinkWaiting: 1}

// DedupeDisks returns one report for each disk.
func DedupeDisks(disks []api.Disk) []api.Disk {
	if len(disks) == 0 {
		return nil
	}
	return dedupe(disks, func(d api.Disk) nodeID { return nodeID{d.Region, d.Node} }, func(_, b api.Disk) api.Disk { return b }, func(a, b api.Disk) int {
		return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(a.Node, b.Node))
	})
}
