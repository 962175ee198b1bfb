package apiserver

import (
	"net/http"
	"net/http/pprof"
)

// serveProfile serves a runtime profile of this process. Recording one slows the node, so it is restricted like an
// operation. This fetches a profile of 30 s of CPU time as the user ann:
//
//	curl --fail --cacert ca.crt --user ann -o cpu.pprof 'https://HOST:8300/debug/pprof/profile?seconds=30'
//	go tool pprof -top cpu.pprof
//
// A node records one CPU profile at a time. With seconds=30, the profiles heap and allocs show the change during that
// period. goroutine?debug=2 has the stacks of all goroutines as text, and trace?seconds=1 is an execution trace.
func (s *Server) serveProfile(w http.ResponseWriter, r *http.Request) {
	if !s.requireAdmin(w, r, "profiling") {
		return
	}
	profileHandler(r.PathValue("name")).ServeHTTP(w, r)
}

// profileHandler returns the handler of a profile: "profile" for CPU time, "trace" for an execution trace, or a name that
// runtime/pprof knows, such as "heap". Other names get status 404. That includes "cmdline", because arguments may
// contain secrets.
//
// A handler that records for some seconds extends the server's write timeout by that time, and ends early if the request
// is cancelled.
func profileHandler(name string) http.Handler {
	switch name {
	case "profile":
		return http.HandlerFunc(pprof.Profile)
	case "trace":
		return http.HandlerFunc(pprof.Trace)
	default:
		return pprof.Handler(name)
	}
}
