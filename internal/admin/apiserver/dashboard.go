package apiserver

import (
	"fmt"
	"net/http"
	"sync"
	"time"

	"geomq/internal/admin/api"
)

// cacheTimePerLog is how long the summary of all nodes is cached, per log. It keeps the cost of open dashboards below 1
// % of a CPU, regardless of the number of viewers and logs.
const cacheTimePerLog = 10 * time.Millisecond

// dashboardCache holds the last summary of all nodes.
type dashboardCache struct {
	mu     sync.Mutex // guards the fields below; held during a refresh so that callers share it
	result api.Dashboard
	until  time.Time
}

func (s *Server) serveDashboard(w http.ResponseWriter, r *http.Request) {
	if api.Scope(r.URL.Query().Get("scope")) != api.ScopeAll {
		s.serve(func(st api.Status) any { return st.Dashboard() })(w, r)
		return
	}
	s.dashboard.mu.Lock()
	defer s.dashboard.mu.Unlock()
	if time.Now().After(s.dashboard.until) {
		all := s.All(r.Context())
		if r.Context().Err() != nil { // the result is incomplete
			fail(w, fmt.Errorf("%w: the request was cancelled", api.ErrNotReady))
			return
		}
		s.dashboard.result, s.dashboard.until = all.Dashboard(), time.Now().Add(time.Duration(len(all.Logs))*cacheTimePerLog)
	}
	api.WriteJSON(w, http.StatusOK, s.dashboard.result)
}
