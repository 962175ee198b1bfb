package cluster

import (
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

// Neighbours returns the sorted names of the connected brokers, including this one. Another broker whose disk is stalled
// counts as disconnected.
func (v *Inventory) Neighbours() ([]string, error) {
	near := []string{v.name}
	routes, err := v.api.Server().Routez(nil)
	if err != nil {
		return nil, fmt.Errorf("list the brokers of %s: %w", v.api.Cluster, err)
	}
	for _, route := range routes.Routes {
		if !v.reports.Stalled(route.RemoteName) {
			near = append(near, route.RemoteName)
		}
	}
	slices.Sort(near)
	return slices.Compact(near), nil
}

func hasRoute(s *server.Server, broker string) bool {
	routes, err := s.Routez(nil)
	return err != nil || slices.ContainsFunc(routes.Routes, func(r *server.RouteInfo) bool { return r.RemoteName == broker })
}
