package apiserver

import (
	"fmt"
	"net/http"

	"geomq/geo/users"
	"geomq/internal/admin/api"
)

// serveProfile serves a runtime profile of this process. Recording one slows the node, so it is restricted like an
// operation.
func (s *Server) serveProfile(w http.ResponseWriter, r *http.Request) {
	caller := callerOf(r.Context())
	if reason := s.denyReason(caller, users.Admin, "profiling"); reason != "" {
		api.WriteError(w, http.StatusForbidden, api.CodeForbidden, reason)
		return
	}
	if !s.trusts(r, caller) {
		api.WriteError(w, http.StatusForbidden, api.CodeForbidden, fmt.Sprintf(
			"this node listens on the non-loopback address %s and you presented no certificate: profiles there require tls.verify or insecure: true in its configuration", s.Addr()))
		return
	}
	if s.cfg.Profiles == nil {
		serveUnknown(w, r)
		return
	}
	s.cfg.Profiles(r.PathValue("name")).ServeHTTP(w, r)
}
