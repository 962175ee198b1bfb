package apiserver

import (
	"net/http"

	"geomq/internal/admin/api"
)

// NewMonitor returns a Server that serves pages to callers who may read the admin API of cfg. Other callers get only the
// status of /healthz, because its errors name streams and consumers.
func NewMonitor(cfg Config, pages http.Handler) (*Server, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	s := &Server{cfg: cfg}
	return s.open(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isProbe(r) || s.mayView(w, r) {
			pages.ServeHTTP(w, r)
			return
		}
		probe := statusRecorder{header: http.Header{}, status: http.StatusOK}
		pages.ServeHTTP(&probe, r)
		health := "ok"
		if probe.status != http.StatusOK {
			health = "unavailable"
		}
		api.WriteJSON(w, probe.status, map[string]string{"status": health})
	}))
}

// statusRecorder is an http.ResponseWriter that discards everything but the status.
type statusRecorder struct {
	header http.Header
	status int
}

func (r *statusRecorder) Header() http.Header         { return r.header }
func (r *statusRecorder) Write(p []byte) (int, error) { return len(p), nil }
func (r *statusRecorder) WriteHeader(status int)      { r.status = status }
