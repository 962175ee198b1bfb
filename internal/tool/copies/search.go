package copies

import (
	"cmp"
	"context"
	"slices"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// Searchable returns the CommitLogs to search, each as a list of its copies in order of preference. name is a log,
// a stream, or empty for all logs.
func Searchable(st *api.Status, name string) (held [][]api.Log) {
	at := map[geo.CommitLog]int{}
	for _, l := range Sorted(slices.Concat(st.Logs, st.Retired)) {
		if l.View() || l.Log.Internal() {
			continue
		}
		if name != "" && !ofLog(l.Log, name) && l.Stream != name {
			continue
		}
		id := commitLogOf(l)
		if _, known := at[id]; !known {
			at[id] = len(held)
			held = append(held, nil)
		}
		held[at[id]] = append(held[at[id]], l)
	}
	for _, copies := range held {
		slices.SortStableFunc(copies, func(l, m api.Log) int {
			return cmp.Or(cmp.Compare(m.Last, l.Last), boolToInt(m.Region == st.Region)-boolToInt(l.Region == st.Region))
		})
	}
	return held
}

// ofLog reports whether log is the named log, or its delayed-message or dead-letter log.
func ofLog(log geo.LogName, name string) bool {
	return string(log) == name || string(log.Base()) == name
}

func boolToInt(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

// A Tracer searches a part of a region's copy of a log, as apiclient.Client does.
type Tracer interface {
	Trace(context.Context, geo.Region, api.TraceQuery) (api.TracePage, error)
}

// Search returns the entries of a region's copy that match q, and the number of entries that it has scanned.
func Search(ctx context.Context, node Tracer, region geo.Region, q api.TraceQuery, progress func(done, total uint64)) (entries []api.TracedEntry, scanned uint64, err error) {
	for {
		page, err := node.Trace(ctx, region, q)
		if err != nil {
			return nil, 0, err
		}
		entries = append(entries, page.Entries...)
		scanned += page.Read
		if page.Rest == nil {
			return entries, scanned, nil
		}
		progress(scanned, scanned+page.Rest.Len())
		q.Range = *page.Rest
		q.Since = time.Time{}
		q.Until = time.Time{}
	}
}

// Holding returns the regions whose copies have the entry at an offset, and those whose copies do not.
func Holding(copies []api.Log, offset geo.Offset) (with, without []geo.Region) {
	for _, l := range copies {
		missing := l.Lacking.Contains(offset) || l.Gaps.Contains(offset)
		if l.First <= offset && offset <= l.Last && !missing {
			with = append(with, l.Region)
		} else {
			without = append(without, l.Region)
		}
	}
	slices.Sort(with)
	slices.Sort(without)
	return with, without
}
