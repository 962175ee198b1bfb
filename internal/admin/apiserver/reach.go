package apiserver

import (
	"net/http"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// serveReach is restricted to nodes, because others could use it to scan the node's network.
func (s *Server) serveReach(w http.ResponseWriter, r *http.Request) {
	checker, err := backendAs[api.ConnectivityChecker](s.cfg.Backend)
	q := r.URL.Query()
	switch {
	case !callerOf(r.Context()).node:
		api.WriteError(w, http.StatusForbidden, api.CodeForbidden, "only nodes of this deployment, with the same gossip.key, may make this request")
	case err != nil:
		fail(w, err)
	default:
		api.WriteJSON(w, http.StatusOK, checker.Reach(r.Context(), api.Ports{
			Region: geo.Region(q.Get("region")), Node: q.Get("node"), Boot: q.Get("boot"),
			NATS: q.Get("nats"), Gossip: q.Get("gossip"), Admin: q.Get("admin"),
		}))
	}
}
