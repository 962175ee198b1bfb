package cluster

import (
	"fmt"
	"os"
	"slices"

	"geomq/broker/server/datadir"
	"geomq/geo"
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

// Keeps reports whether this broker has files of a log, even if it cannot serve it yet.
func (v *Inventory) Keeps(id geo.CommitLog) bool {
	if v.store != nil {
		return v.store.Keeps(id)
	}
	_, err := os.Stat(datadir.Stream(v.api.Data, id.Stream()))
	return err == nil
}
