package apiserver

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/geo/serving"
	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
)

func serveHealth(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "ok\n") }

func (s *Server) serveReady(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Get(serving.Parameter) == "true" {
		s.serveReport(w)
		return
	}
	if s.cfg.Clients != nil && s.cfg.Clients.Exchange(r.Header, w.Header()) {
		api.WriteError(w, http.StatusServiceUnavailable, api.CodeNotReady, "it is shutting down")
		return
	}
	left, elected := s.cfg.Backend.Lease() // read first, so that Ready detects an expiry in between
	err := s.cfg.Backend.Ready()
	report := s.cfg.Backend.Report(err == nil)
	if report != nil {
		w.Header().Set(serving.VersionHeader, report.Version())
	}
	if err != nil {
		if r.URL.Query().Get("gateway") == "true" && s.cfg.Gateway != nil && failedOver(s.cfg.Gateway()) {
			io.WriteString(w, "ready: the gateway sends clients to another region\n")
			return
		}
		reason := "the node is not ready; log in to see the reason, or run geomq status"
		if s.mayView(w, r) {
			reason = err.Error()
		}
		api.WriteError(w, http.StatusServiceUnavailable, api.CodeNotReady, reason)
		return
	}
	throttles := s.cfg.Backend.Brakes()
	if len(throttles) > 0 && s.mayView(w, r) { // a throttle names its topic
		for _, throttle := range throttles {
			w.Header().Add(gateway.ThrottleHeader, throttle.String())
		}
	}
	if elected {
		w.Header().Set(gateway.LeaseHeader, left.String())
	}
	io.WriteString(w, "ready\n")
}

// serveReport responds with the node's answer for each log.
func (s *Server) serveReport(w http.ResponseWriter) {
	report := s.cfg.Backend.Report(s.cfg.Backend.Ready() == nil)
	if report == nil {
		api.WriteError(w, http.StatusServiceUnavailable, api.CodeNotReady, "the node serves no clients; /readyz has the reason")
		return
	}
	w.Header().Set(serving.VersionHeader, report.Version())
	api.WriteJSON(w, http.StatusOK, report)
}

// failedOver reports whether a gateway serves clients although no broker of its own region does. While one does, or
// may, a node that is not ready must say so: a rolling upgrade waits for that node before it stops the next one.
func failedOver(st gateway.Status) bool {
	local, remote := map[gateway.State]bool{}, map[gateway.State]bool{}
	for _, b := range st.Backends {
		if b.Region == st.Region {
			local[b.State] = true
		} else {
			remote[b.State] = true
		}
	}
	switch {
	case local[gateway.StateUp], local[gateway.StateSuspect], local[gateway.StateUnknown], local[gateway.StateRecovering]:
		return false
	case remote[gateway.StateUp]:
		return true
	case local[gateway.StateReturning]:
		return false
	}
	// The other region may have been catching up when this one failed. It then cannot finish, but it serves the clients.
	return remote[gateway.StateReturning] || remote[gateway.StateRecovering]
}

// serve responds with a part of the Status.
func (s *Server) serve(part func(api.Status) any) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch scope := api.Scope(r.URL.Query().Get("scope")); scope {
		case api.ScopeLocal, "":
			api.WriteJSON(w, http.StatusOK, part(visibleTo(r).status(s.localOf(r.URL.Query().Get("stream")))))
		case api.ScopeAll:
			all := s.All(r.Context())
			if r.Context().Err() != nil { // the result is incomplete
				fail(w, fmt.Errorf("%w: this node is shutting down; try another one", api.ErrNotReady))
				return
			}
			api.WriteJSON(w, http.StatusOK, part(visibleTo(r).status(all)))
		default:
			fail(w, fmt.Errorf("%w: scope must be local or all, not %q", api.ErrBadRequest, scope))
		}
	}
}

func wholeStatus(st api.Status) any { return st }

func logsOf(st api.Status) any {
	return struct {
		Logs     []api.Log  `json:"logs"`
		Problems []string   `json:"problems,omitempty"`
		At       time.Time  `json:"at"`
		Region   geo.Region `json:"region"`
	}{st.Logs, st.Problems, st.At, st.Region}
}

func linksOf(st api.Status) any {
	return struct {
		Links    []api.Link `json:"links"`
		Problems []string   `json:"problems,omitempty"`
	}{st.Links, st.Problems}
}

// serveRegions avoids querying the broker for the local scope.
func (s *Server) serveRegions(w http.ResponseWriter, r *http.Request) {
	type answer struct {
		Regions  []api.Region `json:"regions"`
		Problems []string     `json:"problems,omitempty"`
	}
	s.registerGateway(r)
	if scope := api.Scope(r.URL.Query().Get("scope")); scope == api.ScopeLocal || scope == "" {
		api.WriteJSON(w, http.StatusOK, answer{Regions: complete(s.cfg.Backend.Regions())})
		return
	}
	s.serve(func(st api.Status) any { return answer{st.Regions, st.Problems} })(w, r)
}

// complete copies regions so that lists are never null.
func complete(regions []api.Region) []api.Region {
	regions = append([]api.Region{}, regions...)
	for i := range regions {
		regions[i].Nodes = append([]api.Node{}, regions[i].Nodes...)
	}
	return regions
}

// local returns this node's full Status.
func (s *Server) local() api.Status { return s.localOf("") }

// localOf is like local, but may omit all logs except stream if that is not empty.
func (s *Server) localOf(stream string) api.Status {
	var st api.Status
	if stream != "" {
		st = s.cfg.Backend.LocalOf(stream)
	} else {
		st = s.cfg.Backend.Local()
	}
	st.API, st.Scope = api.APIVersion, api.ScopeLocal
	if st.At.IsZero() {
		st.At = time.Now()
	}
	st.Regions = complete(st.Regions)
	st.Logs, st.Links = assess.DedupeLogs(st.Logs), assess.DedupeLinks(slices.Clone(st.Links))
	for i := range st.Logs {
		if l := &st.Logs[i]; !l.LastTime.IsZero() {
			idle := max(0, st.At.Sub(l.LastTime).Seconds())
			l.IdleSeconds = &idle
		}
	}
	st.Unlisted = s.unlisted.with(st.Unlisted, st.At)
	st.Gateways = s.knownGateways(&st)
	if stream == "" {
		st.Verdict = assess.Assess(st)
	} else { // one log is not enough to assess a region
		st.Verdict = api.Assessment{Code: assess.CodeUncertain}
	}
	return st
}
