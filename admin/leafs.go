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
	// Name and ID are the server's own, Domain is that of its JetStream.
	Name   string `json:"name"`
	ID     string `json:"id"`
	Domain string `json:"domain,omitempty"`
	// Streams are those there that take topics of logs. Unknown says that there may be some.
	Streams []string `json:"streams,omitempty"`
	Unknown bool     `json:"unknown,omitempty"`
}

// leafTroubles tells of leaf nodes by which messages are stored twice.
func (s *Status) leafTroubles() (all []Trouble) {
	for i, l := range s.Leafs {
		add := func(format string, args ...any) {
			t := Trouble{Kind: TroubleConfiguration, Region: l.Region, Text: fmt.Sprintf(format, args...)}
			if !slices.Contains(all, t) {
				all = append(all, t)
			}
		}
		streams := slices.DeleteFunc(slices.Clone(l.Streams), func(stream string) bool { return s.takesOver(l.Region, stream) })
		switch {
		case len(streams) > 0:
			add("streams of JetStream's domain %s, at leaf nodes of %s, take messages that logs take, too: %s; these are stored twice, and producers may get the other acknowledgement; "+
				"take the logs' topics out of the streams there", l.Domain, l.Region, strings.Join(streams, ", "))
		case l.Unknown:
			add("%s, a leaf node of %s, listens to topics of logs, and its JetStream has no domain, so that geomq can't ask whether a stream there stores these messages a second time; "+
				"give it one (jetstream {domain: …})", l.Name, l.Region)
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

// takesOver tells whether a log of a region takes over a stream of that name, and so nothing from producers.
func (s *Status) takesOver(region geo.Region, stream string) bool {
	return slices.ContainsFunc(s.Logs, func(l Log) bool {
		return l.Region == region && l.Taking != nil && strings.HasPrefix(l.Taking.From, "stream "+stream+" of ")
	})
}
