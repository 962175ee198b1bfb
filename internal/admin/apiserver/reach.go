package apiserver

import (
	"net/http"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// serveReach is restricted to nodes, because others could use it to scan the node's network.
func serveReach(w http.ResponseWriter, r *http.Request, check api.CheckConnectivity) error {
	if !callerOf(r.Context()).node {
		api.WriteError(w, http.StatusForbidden, api.CodeForbidden, "only nodes of this deployment, with the same gossip.key, may make this request")
		return nil
	}
	q := r.URL.Query()
	to := api.Ports{
		Region: geo.Region(q.Get("region")), Node: q.Get("node"), Boot: q.Get("boot"),
		NATS: q.Get("nats"), Gossip: q.Get("gossip"), Admin: q.Get("admin"),
	}
	return respond(w, check(r.Context(), to), nil)
}
