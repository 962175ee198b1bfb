package admin

import (
	"fmt"
	"slices"
	"strings"

	"geomq/geo"
)

// Leaf is a NATS server that is attached to a node as a leaf node.
type Leaf struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	// Name and ID identify the server. Domain is its JetStream domain.
	Name   string `json:"name"`
	ID     string `json:"id"`
	Domain string `json:"domain,omitempty"`
	// Streams lists its streams whose subjects overlap a log's topics. Unknown means that there may be such streams.
	Streams []string `json:"streams,omitempty"`
	Unknown bool     `json:"unknown,omitempty"`
}

// leafProblems reports leaf nodes that cause messages to be stored twice.
func (s *Status) leafProblems() (all []Problem) {
	for i, l := range s.Leafs {
		add := func(format string, args ...any) {
			t := Problem{Kind: ProblemConfiguration, Region: l.Region, Text: fmt.Sprintf(format, args...)}
			if !slices.Contains(all, t) {
				all = append(all, t)
			}
		}
		streams := slices.DeleteFunc(slices.Clone(l.Streams), func(stream string) bool { return s.migrating(l.Region, stream) })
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

// migrating reports whether a log in region is migrating the named stream, and therefore rejects producers.
func (s *Status) migrating(region geo.Region, stream string) bool {
	return slices.ContainsFunc(s.Logs, func(l Log) bool {
		return l.Region == region && l.Taking != nil && strings.HasPrefix(l.Taking.From, "stream "+stream+" of ")
	})
}
