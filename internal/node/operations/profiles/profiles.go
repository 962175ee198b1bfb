package profiles

import (
	"net/http"
	"net/http/pprof"
)

// Handler returns the handler of a profile: "profile" for CPU time, "trace" for an execution trace, or a name that
// runtime/pprof knows, such as "heap". Other names get status 404. That includes "cmdline", because arguments may
// contain secrets.
//
// A handler that records for some seconds extends the server's write timeout by that time, and ends early if the request
// is cancelled.
func Handler(name string) http.Handler {
	switch name {
	case "profile":
		return http.HandlerFunc(pprof.Profile)
	case "trace":
		return http.HandlerFunc(pprof.Trace)
	default:
		return pprof.Handler(name)
	}
}
