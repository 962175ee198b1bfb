package logdef

import (
	"strings"

	"github.com/nats-io/nats-server/v2/server"
)

// BrokerTag is the prefix of each broker's unique placement tag. In a cluster, a single-copy log is pinned by this tag to one
// broker, its home.
const BrokerTag = "home:"

// PlacementAt returns the placement that pins a log to a broker, or nil if name is empty.
func PlacementAt(name string) *server.Placement {
	if name == "" {
		return nil
	}
	return &server.Placement{Tags: []string{BrokerTag + name}}
}

// HomeOf returns the broker that a placement names, or "".
func HomeOf(p *server.Placement) string {
	if p == nil {
		return ""
	}
	for _, tag := range p.Tags {
		if name, ok := strings.CutPrefix(tag, BrokerTag); ok {
			return name
		}
	}
	return ""
}
