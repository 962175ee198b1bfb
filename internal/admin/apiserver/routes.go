package apiserver

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"geomq/geo/users"
	"geomq/internal/admin/api"
)

// readRoute is a route that changes nothing. It requires the role view, unless the request is a probe; see isProbe.
type readRoute struct {
	serve http.HandlerFunc
	// teams also admits a team's user who has no role. The handler must then show only what visibleTo allows.
	teams bool
}

// query returns the HTTP handler of a route that a feature's handler of type F answers. If serve returns an error, it
// has written nothing.
func query[F any](s *Server, serve func(http.ResponseWriter, *http.Request, F) error) http.HandlerFunc {
	handler := api.Lookup[F](s.cfg.Handlers)
	return func(w http.ResponseWriter, r *http.Request) {
		if err := serve(w, r, handler); err != nil {
			fail(w, err)
		}
	}
}

// withBodies marks a route that returns the headers and bodies of messages, and refuses it to a monitor. It does so
// before serve can forward the request, because the next node trusts a forwarded read.
func withBodies(serve http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if a := callerOf(r.Context()); a.monitor {
			fail(w, fmt.Errorf("%w: %s has the role view with rights: none, and may not read messages; give the user rights: read in the users file", api.ErrForbidden, a.name))
			return
		}
		serve(w, r)
	}
}

// respond writes the result of a query, unless err is not nil. It returns err.
func respond(w http.ResponseWriter, result any, err error) error {
	if err == nil {
		api.WriteJSON(w, http.StatusOK, result)
	}
	return err
}

func serveKeptLogs(w http.ResponseWriter, _ *http.Request, show api.ShowKeptLogs) error {
	return respond(w, show(), nil)
}

// readTable returns the read-only routes by pattern.
func (s *Server) readTable(metrics http.Handler) map[string]readRoute {
	return map[string]readRoute{
		"/healthz": {serve: serveHealth},
		"/readyz":  {serve: s.serveReady},
		"/metrics": {serve: metrics.ServeHTTP},
		"/":        {serve: serveUnknown},

		api.Prefix + "status":          {serve: s.serve(wholeStatus)},
		api.Prefix + "links":           {serve: s.serve(linksOf)},
		api.Prefix + "desk":            {serve: s.serveDashboard},
		api.Prefix + "lags":            {serve: s.serveLags},
		api.Prefix + "digests":         {serve: query(s, s.serveDigests)},
		api.Prefix + "digests/copy":    {serve: query(s, s.serveCopyDigests)},
		api.Prefix + "losses":          {serve: query(s, serveLosses)},
		api.Prefix + "ledger":          {serve: query(s, s.serveLedger)},
		api.Prefix + "ledger/entry":    {serve: withBodies(query(s, s.serveLedgerEntry))},
		api.Prefix + "events":          {serve: query(s, serveEvents)},
		api.Prefix + "durables/{name}": {serve: query(s, s.serveDurables)},
		api.Prefix + "later/backlog":   {serve: query(s, s.serveDelayedBacklog)},
		api.Prefix + "logs/kept":       {serve: query(s, serveKeptLogs)},

		// The handlers of these routes require more than the role view.
		api.Prefix + "backup":          {serve: backupQuery(s, serveSavedRegion)},
		api.Prefix + "backup/stream":   {serve: backupQuery(s, serveSavedStream)},
		api.Prefix + "backup/messages": {serve: backupQuery(s, serveSavedMessages)},
		api.Prefix + "reach":           {serve: query(s, serveReach)},
		"/debug/pprof/{name}":          {serve: s.serveProfile},

		"/{$}":                                    {teams: true, serve: servePage},
		"/login":                                  {teams: true, serve: s.serveLogin},
		api.Prefix + "self":                       {teams: true, serve: s.serveSelf},
		api.Prefix + "regions":                    {teams: true, serve: s.serveRegions},
		api.Prefix + "logs":                       {teams: true, serve: s.serve(logsOf)},
		api.Prefix + "catalog":                    {teams: true, serve: s.serveCatalog},
		api.Prefix + "clients":                    {teams: true, serve: query(s, s.serveClients)},
		api.Prefix + "messages":                   {teams: true, serve: withBodies(query(s, s.serveMessages))},
		api.Prefix + "entries/{stream}/{offset}":  {teams: true, serve: withBodies(query(s, s.serveEntry))},
		api.Prefix + "trace":                      {teams: true, serve: query(s, s.serveTrace)},
		api.Prefix + "later":                      {teams: true, serve: query(s, s.serveDelayed)},
		api.Prefix + "groups":                     {teams: true, serve: query(s, s.serveGroups)},
		api.Prefix + "groups/{name}/dead-letters": {teams: true, serve: query(s, serveDeadLetters)},
		api.Prefix + "groups/{name}/history":      {teams: true, serve: s.serveGroupHistory},
		api.Prefix + "groups/{name}/members":      {teams: true, serve: query(s, s.serveMembers)},
	}
}

// operationTable returns the operations by their paths below api.OperationPath. Those that are destructive or
// irreversible require users.Admin.
func (s *Server) operationTable() map[string]anyOperation {
	return map[string]anyOperation{
		"log/purge":  operation[api.PurgeRequest]{role: users.Admin},
		"log/delete": operation[api.DeleteRequest]{role: users.Admin},
		"log/queues": operation[api.QueuesRequest]{role: users.Admin},
		"log/remove": operation[api.RemoveLogRequest]{role: users.Admin},
		"log/repair": operation[api.RepairRequest]{role: users.Operate},
		"log/admit":  operation[api.AdmitRequest]{role: users.Operate},
		"log/even":   operation[api.RebalanceRequest]{role: users.Operate},
		"log/retire": operation[api.RetireRequest]{role: users.Operate},
		"log/take":   operation[api.MigrateRequest]{role: users.Operate},

		"log/accept-loss":   operation[api.AcceptLossRequest]{role: users.Operate},
		"log/await-erasure": operation[api.AwaitErasureRequest]{role: users.Admin},
		"log/republish":     operation[api.ReplayRequest]{role: users.Admin},
		"log/release":       operation[api.ReleaseRetentionRequest]{role: users.Admin},

		"link/accept-gap":  operation[api.AcceptGapRequest]{role: users.Admin},
		"link/pause":       operation[api.PauseLinksRequest]{role: users.Operate},
		"link/set":         operation[api.SetLinksRequest]{role: users.Operate},
		"ledger/republish": operation[api.RepublishRequest]{role: users.Operate},

		"region/promote": operation[api.PromoteRequest]{role: users.Admin},
		"region/rebuild": operation[api.RebuildRegionRequest]{role: users.Admin},
		"region/open":    operation[api.OpenRegionRequest]{role: users.Admin},
		"region/remove":  operation[api.RemoveRegionRequest]{role: users.Admin},
		"region/add":     operation[api.AddRegionRequest]{role: users.Operate},
		"region/drain":   operation[api.DrainRegionRequest]{role: users.Operate},
		"failover":       operation[api.FailoverRequest]{role: users.Operate},
		"failback":       operation[api.FailbackRequest]{role: users.Operate},
		"drill":          operation[api.DrillRequest]{role: users.Operate, run: newDrill(s).run},
		"backup/done":    operation[api.BackupDoneRequest]{role: users.Admin, run: backupDone, command: "backup"},

		"broker/remove":   operation[api.RemoveBrokerRequest]{role: users.Admin},
		"broker/evacuate": operation[api.EvacuateRequest]{role: users.Admin},
		"broker/drain":    operation[api.DrainRequest]{role: users.Operate},

		"bucket/delete": operation[api.DeleteBucketRequest]{role: users.Admin},
		"bucket/create": operation[api.CreateBucketRequest]{role: users.Operate},
		"bucket/move":   operation[api.MoveBucketRequest]{role: users.Operate},

		"group/delete":         operation[api.DeleteGroupRequest]{role: users.Admin},
		"group/create":         operation[api.CreateGroupRequest]{role: users.Operate},
		"group/adopt":          operation[api.AdoptGroupRequest]{role: users.Operate},
		"group/accept-loss":    operation[api.AcceptGroupLossRequest]{role: users.Operate},
		"group/republish-dead": operation[api.RepublishDeadRequest]{role: users.Operate, command: "group dead-letters republish"},

		// A team's user may run these on the team's own groups and topics.
		"group/drop-dead": operation[api.DropDeadRequest]{
			role: users.Admin, command: "group dead-letters drop",
			team: forTeams((*visible).changesGroups, (*visible).checkDropDead),
		},
		"group/retry-dead": operation[api.RetryDeadRequest]{
			role: users.Operate, command: "group dead-letters retry",
			team: forTeams((*visible).hasGroups, (*visible).checkRetryDead),
		},
		"group/reset": operation[api.ResetGroupRequest]{
			role: users.Operate,
			team: forTeams((*visible).changesGroups, (*visible).checkReset),
		},
		"message/publish": operation[api.PublishRequest]{
			role: users.Operate, command: "publishing through the admin API",
			team: forTeams((*visible).hasTopics, (*visible).checkPublish),
		},
		"later/drop": operation[api.DropDelayedRequest]{
			role: users.Operate, command: "delayed drop",
			team: forTeams((*visible).hasTopics, checkDropDelayed(api.Lookup[api.ListDelayed](s.cfg.Handlers))),
		},
	}
}

// routes returns a handler for the routes of both tables.
func (s *Server) routes(metrics http.Handler) http.Handler {
	s.reads = s.readTable(metrics)
	s.operations = s.operationTable()
	s.teamRoutes = http.NewServeMux()
	mux := http.NewServeMux()
	for pattern, route := range s.reads {
		mux.Handle(pattern, route.serve)
		if route.teams {
			s.teamRoutes.Handle(pattern, http.NotFoundHandler())
		}
	}
	for path, op := range s.operations {
		mux.Handle(api.OperationPath+path, op.handler(s))
	}
	s.teamRoutes.Handle(api.OperationPath, http.NotFoundHandler()) // each operation authorizes its caller
	return mux
}

// Routes returns the patterns of all routes of a Server from New, so that their access control can be tested.
func (s *Server) Routes() []string {
	patterns := slices.Collect(maps.Keys(s.reads))
	for path := range s.operations {
		patterns = append(patterns, api.OperationPath+path)
	}
	slices.Sort(patterns)
	return patterns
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
