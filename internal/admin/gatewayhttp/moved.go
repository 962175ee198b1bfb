package gatewayhttp

import (
	"cmp"
	"fmt"

	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/internal/admin/api"
)

// MovedClients returns the connections that a gateway has outside its region, or nil if there are none.
func MovedClients(st gateway.Status) *api.MovedClients {
	moved := api.MovedClients{Connections: map[geo.Region]int{}, Why: "it knows no broker there"}
	var home *gateway.BackendStatus // one that is up, if any
	for _, b := range st.Backends {
		switch {
		case b.Region != st.Region && b.Connections > 0:
			moved.Connections[b.Region] += b.Connections
		case b.Region != st.Region:
		case home == nil, home.State == gateway.StateFenced, b.State == gateway.StateUp:
			home = &b
		}
	}
	if st.Region == "" || len(moved.Connections) == 0 {
		return nil
	}
	if home != nil {
		why := cmp.Or(home.Why, "clients fail back after home_after, unless the gateway's failback is manual")
		moved.Why = fmt.Sprintf("%s is %s: %.500s", home.Name, home.State, why)
	}
	return &moved
}
