package apiserver

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/geo/users"
	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
)

// router is a ServeMux that remembers its patterns.
type router struct {
	http.ServeMux
	patterns []string
}

func (r *router) Handle(pattern string, handler http.Handler) {
	r.patterns = append(r.patterns, pattern)
	r.ServeMux.Handle(pattern, handler)
}

func (r *router) HandleFunc(pattern string, handler http.HandlerFunc) { r.Handle(pattern, handler) }

// Routes returns the patterns of all routes of a Server from New, so that their access control can be tested.
func (s *Server) Routes() []string { return slices.Clone(s.mux.patterns) }

// routes registers all handlers. Destructive or irreversible operations require users.Admin. Read-only routes require
// users.View, except for openPaths.
func (s *Server) routes(metrics http.Handler) http.Handler {
	mux := &s.mux
	mux.HandleFunc("/healthz", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "ok\n") })
	mux.HandleFunc("/readyz", s.serveReady)
	mux.Handle("/metrics", metrics)
	mux.HandleFunc(api.Prefix+"status", s.serve(func(st api.Status) any { return st }))
	mux.HandleFunc(api.Prefix+"desk", s.serveDashboard)
	mux.HandleFunc(api.Prefix+"lags", s.serveLags)
	mux.HandleFunc(api.Prefix+"regions", s.serveRegions)
	mux.HandleFunc(api.Prefix+"logs", s.serve(func(st api.Status) any {
		return struct {
			Logs     []api.Log  `json:"logs"`
			Problems []string   `json:"problems,omitempty"`
			At       time.Time  `json:"at"`
			Region   geo.Region `json:"region"`
		}{st.Logs, st.Problems, st.At, st.Region}
	}))
	mux.HandleFunc(api.Prefix+"links", s.serve(func(st api.Status) any {
		return struct {
			Links    []api.Link `json:"links"`
			Problems []string   `json:"problems,omitempty"`
		}{st.Links, st.Problems}
	}))
	mux.HandleFunc(api.Prefix+"digests", s.serveDigests)
	mux.HandleFunc(api.Prefix+"entries/{stream}/{offset}", s.serveEntry)
	mux.HandleFunc(api.Prefix+"trace", s.serveTrace)
	mux.HandleFunc(api.Prefix+"catalog", s.serveCatalog)
	mux.HandleFunc(api.Prefix+"clients", s.serveClients)
	mux.HandleFunc(api.Prefix+"messages", s.serveMessages)
	mux.HandleFunc(api.OperationPath+"message/publish", serveOperation(s, users.Operate, ifImplements(errNoMessages, api.MessageService.PublishMessage)))
	mux.HandleFunc(api.Prefix+"ledger", s.serveLedger)
	mux.HandleFunc(api.Prefix+"ledger/entry", s.serveLedgerEntry)
	mux.HandleFunc(api.Prefix+"events", s.serveEvents)
	mux.HandleFunc(api.Prefix+"backup", s.serveSaved(serveSavedRegion))
	mux.HandleFunc(api.Prefix+"backup/stream", s.serveSaved(serveSavedStream))
	mux.HandleFunc(api.Prefix+"backup/messages", s.serveSaved(serveSavedMessages))
	mux.HandleFunc(api.OperationPath+"backup/done", serveOperation(s, users.Admin, backupDone))
	mux.HandleFunc(api.OperationPath+"log/purge", serveOperation(s, users.Admin, api.Operator.Purge))
	mux.HandleFunc(api.OperationPath+"log/delete", serveOperation(s, users.Admin, api.Operator.Delete))
	mux.HandleFunc(api.OperationPath+"log/repair", serveOperation(s, users.Operate, api.Operator.Repair))
	mux.HandleFunc(api.OperationPath+"log/admit", serveOperation(s, users.Operate, api.Operator.Admit))
	mux.HandleFunc(api.OperationPath+"log/even", serveOperation(s, users.Operate, api.Operator.Even))
	mux.HandleFunc(api.OperationPath+"log/queues", serveOperation(s, users.Admin, api.Operator.Queues))
	mux.HandleFunc(api.OperationPath+"log/retire", serveOperation(s, users.Operate, ifImplements(errNoRetirer, api.Retirer.RetireLog)))
	mux.HandleFunc(api.OperationPath+"log/remove", serveOperation(s, users.Admin, ifImplements(errNoRetirer, api.Retirer.RemoveLog)))
	mux.HandleFunc(api.OperationPath+"log/take", serveOperation(s, users.Operate, ifImplements(errNoMigrator, api.Migrator.TakeLog)))
	mux.HandleFunc(api.OperationPath+"link/accept-gap", serveOperation(s, users.Admin, api.Operator.AcceptGap))
	mux.HandleFunc(api.OperationPath+"link/pause", serveOperation(s, users.Operate, api.Operator.PauseLinks))
	mux.HandleFunc(api.OperationPath+"link/set", serveOperation(s, users.Operate, api.Operator.SetLinks))
	mux.HandleFunc(api.OperationPath+"region/promote", servePromote(s, users.Admin))
	mux.HandleFunc(api.OperationPath+"ledger/republish", serveOperation(s, users.Operate, api.Operator.Republish))
	mux.HandleFunc(api.Prefix+"groups", s.serveGroups)
	mux.HandleFunc(api.Prefix+"groups/{name}/dead-letters", s.serveDeadLetters)
	mux.HandleFunc(api.Prefix+"groups/{name}/history", s.serveGroupHistory)
	mux.Handle(api.Prefix+"groups/{name}/members", memberList{s})
	mux.HandleFunc(api.OperationPath+"group/drop-dead", serveOperation(s, users.Admin, ifImplements(errNoGroups, api.DeadLetterDropper.DropDead)))
	mux.HandleFunc(api.OperationPath+"group/republish-dead", serveOperation(s, users.Operate, ifImplements(errNoGroups, api.GroupService.RepublishDead)))
	mux.HandleFunc(api.OperationPath+"group/retry-dead", serveOperation(s, users.Operate, ifImplements(errNoGroups, api.GroupRecoverer.RetryDead)))
	mux.HandleFunc(api.OperationPath+"group/accept-loss", serveOperation(s, users.Operate, ifImplements(errNoGroups, api.GroupRecoverer.AcceptGroupLoss)))
	mux.HandleFunc(api.OperationPath+"group/create", serveOperation(s, users.Operate, ifImplements(errNoGroups, api.GroupService.CreateGroup)))
	mux.HandleFunc(api.Prefix+"durables/{name}", s.serveDurables)
	mux.HandleFunc(api.OperationPath+"group/adopt", serveOperation(s, users.Operate, ifImplements(errNoGroups, api.GroupAdopter.AdoptGroup)))
	mux.HandleFunc(api.OperationPath+"group/delete", serveOperation(s, users.Admin, ifImplements(errNoGroups, api.GroupService.DeleteGroup)))
	mux.HandleFunc(api.OperationPath+"group/reset", serveOperation(s, users.Operate, ifImplements(errNoGroups, api.GroupService.ResetGroup)))
	mux.HandleFunc(api.Prefix+"later", s.serveDelayed)
	mux.HandleFunc(api.Prefix+"later/backlog", s.serveDelayedBacklog)
	mux.HandleFunc(api.OperationPath+"later/drop", serveOperation(s, users.Operate, ifImplements(errNoDelayed, api.DelayedService.DropLater)))
	mux.HandleFunc(api.OperationPath+"bucket/create", serveOperation(s, users.Operate, ifImplements(errNoBuckets, api.BucketService.CreateBucket)))
	mux.HandleFunc(api.OperationPath+"bucket/move", serveOperation(s, users.Operate, ifImplements(errNoBuckets, api.BucketService.MoveBucket)))
	mux.HandleFunc(api.OperationPath+"bucket/delete", serveOperation(s, users.Admin, ifImplements(errNoBuckets, api.BucketService.DeleteBucket)))
	mux.HandleFunc(api.OperationPath+"broker/drain", serveOperation(s, users.Operate, ifImplements(errNoDrainer, api.Drainer.Drain)))
	mux.HandleFunc(api.OperationPath+"region/drain", serveOperation(s, users.Operate, api.Operator.DrainRegion))
	mux.HandleFunc(api.OperationPath+"region/rebuild", serveOperation(s, users.Admin, api.Operator.RebuildRegion))
	mux.HandleFunc(api.OperationPath+"region/add", serveOperation(s, users.Operate, api.Operator.AddRegion))
	mux.HandleFunc(api.OperationPath+"region/remove", serveOperation(s, users.Admin, api.Operator.RemoveRegion))
	mux.HandleFunc(api.OperationPath+"failover", serveOperation(s, users.Operate, api.Operator.Failover))
	mux.HandleFunc(api.OperationPath+"failback", serveOperation(s, users.Operate, api.Operator.Failback))
	mux.HandleFunc(api.OperationPath+"drill", serveOperation(s, users.Operate, s.drill))
	mux.HandleFunc(api.Prefix+"self", s.serveSelf)
	mux.HandleFunc(api.Prefix+"reach", s.serveReach)
	mux.HandleFunc("/debug/pprof/{name}", s.serveProfile)
	mux.HandleFunc("/login", s.serveLogin)
	mux.HandleFunc("/{$}", servePage)
	mux.HandleFunc("/", serveUnknown)
	return mux
}

func (s *Server) serveReady(w http.ResponseWriter, r *http.Request) {
	if s.cfg.Clients != nil && s.cfg.Clients.Exchange(r.Header, w.Header()) {
		api.WriteError(w, http.StatusServiceUnavailable, api.CodeNotReady, "it is shutting down")
		return
	}
	left, elected := s.cfg.Backend.Lease() // read first, so that Ready detects an expiry in between
	if err := s.cfg.Backend.Ready(); err != nil {
		if r.URL.Query().Get("gateway") == "true" && s.cfg.Gateway != nil && failedOver(s.cfg.Gateway()) {
			io.WriteString(w, "ready: the gateway sends clients to another region\n")
			return
		}
		api.WriteError(w, http.StatusServiceUnavailable, api.CodeNotReady, err.Error())
		return
	}
	for _, throttle := range s.cfg.Backend.Brakes() {
		w.Header().Add(gateway.ThrottleHeader, throttle.String())
	}
	if s.cfg.Isolation != nil {
		s.cfg.Isolation().AddTo(w.Header())
	}
	if elected {
		w.Header().Set(gateway.LeaseHeader, left.String())
	}
	io.WriteString(w, "ready\n")
}

// failedOver reports whether a gateway serves clients although no broker of its own region does. While one does, or
// may, a node that is not ready must say so: a rolling upgrade waits for that node before it stops the next one.
func failedOver(st gateway.Status) bool {
	elsewhere := false
	for _, b := range st.Backends {
		switch {
		case b.Region != st.Region:
			elsewhere = elsewhere || b.State == gateway.StateUp
		case b.State == gateway.StateUp, b.State == gateway.StateSuspect, b.State == gateway.StateUnknown, b.State == gateway.StateRecovering:
			return false
		}
	}
	return elsewhere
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
	if one, can := s.cfg.Backend.(api.LogShower); can && stream != "" {
		st = one.LocalOf(stream)
	} else {
		st = s.cfg.Backend.Local()
	}
	st.API, st.Scope = api.APIVersion, api.ScopeLocal
	if st.At.IsZero() {
		st.At = time.Now()
	}
	st.Regions = complete(st.Regions)
	st.Logs, st.Links = assess.DedupeLogs(st.Logs), assess.DedupeLinks(assess.NamedLinks(&st))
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
		st.Verdict = api.Assessment{Code: assess.Worse(0, api.Uncertain)}
	}
	return st
}

func (s *Server) serveEntry(w http.ResponseWriter, r *http.Request) {
	offset, err := strconv.ParseUint(r.PathValue("offset"), 10, 64)
	if err != nil || offset == 0 {
		fail(w, fmt.Errorf("%w: %q is not a valid offset; offsets start at 1", api.ErrBadRequest, r.PathValue("offset")))
		return
	}
	if s.elsewhere(w, r) {
		return
	}
	view, err := s.cfg.Backend.Entry(r.Context(), r.PathValue("stream"), geo.Offset(offset))
	if team := visibleTo(r); !team.entry(r.PathValue("stream"), view.Subject) {
		err = team.checkStream(r.PathValue("stream"))
	}
	if err != nil {
		fail(w, err)
		return
	}
	api.WriteJSON(w, http.StatusOK, view)
}

// serveUnknown handles unknown paths.
func serveUnknown(w http.ResponseWriter, r *http.Request) {
	rest, isAPI := strings.CutPrefix(r.URL.Path, "/api/")
	version, _, _ := strings.Cut(rest, "/")
	if isAPI && version != api.APIVersion {
		api.WriteError(w, http.StatusNotFound, api.CodeVersion, fmt.Sprintf(
			"this node serves API %s, not %q: use a geomq command line of the node's version", api.APIVersion, version))
		return
	}
	api.WriteError(w, http.StatusNotFound, api.CodeNotFound, fmt.Sprintf("there is nothing at %s; the API begins at %sstatus", r.URL.Path, api.Prefix))
}
