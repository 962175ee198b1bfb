package assess

import (
	"fmt"
	"slices"
	"strings"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// leafProblems reports leaf nodes that cause messages to be stored twice.
func leafProblems(s *api.Status) (all []api.Problem) {
	for i, l := range s.Leafs {
		add := func(format string, args ...any) {
			p := api.Problem{Kind: api.ProblemConfiguration, Region: l.Region, Text: fmt.Sprintf(format, args...)}
			if !slices.Contains(all, p) {
				all = append(all, p)
			}
		}
		streams := slices.DeleteFunc(slices.Clone(l.Streams), func(stream string) bool { return isMigrating(s, l.Region, stream) })
		switch {
		case len(streams) > 0:
			add("streams in JetStream domain %s, at leaf nodes of %s, overlap with logs: %s; messages are stored twice, and producers may get the wrong acknowledgement; "+
				"remove the logs' topics from those streams", l.Domain, l.Region, strings.Join(streams, ", "))
		case l.Unknown:
			add("%s, a leaf node of %s, subscribes to topics of logs and has no JetStream domain, so geomq cannot check whether it stores these messages a second time; "+
				"set one (jetstream {domain: …})", l.Name, l.Region)
		}
		for _, other := range s.Leafs[:i] {
			if other.ID == l.ID && other.Region != l.Region {
				add("%s is a leaf node of %s and of %s, so that each of its messages is stored in both regions' logs; leave it one remote in its configuration, with the addresses of one region",
					l.Name, other.Region, l.Region)
			}
		}
	}
	return all
}

// isMigrating reports whether a log in region is migrating the named stream, and therefore rejects producers.
func isMigrating(s *api.Status, region geo.Region, stream string) bool {
	return slices.ContainsFunc(s.Logs, func(l api.Log) bool {
		return l.Region == region && l.Taking != nil && strings.HasPrefix(l.Taking.From, "stream "+stream+" of ")
	})
}
