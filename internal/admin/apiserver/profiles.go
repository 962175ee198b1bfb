package apiserver

import (
	"net/http"
)

// serveProfile serves a runtime profile of this process. Recording one slows the node, so it is restricted like an
// operation.
func (s *Server) serveProfile(w http.ResponseWriter, r *http.Request) {
	if !s.requireAdmin(w, r, "profiling", "profiles") {
		return
	}
	if s.cfg.Profiles == nil {
		serveUnknown(w, r)
		return
	}
	s.cfg.Profiles(r.PathValue("name")).ServeHTTP(w, r)
}
