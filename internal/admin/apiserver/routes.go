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

// readRoute is a route that changes nothing. It requires the role view, unless its path is in openPaths.
type readRoute struct {
	serve http.HandlerFunc
	// teams also admits a team's user who has no role. The handler must then show only what visibleTo allows.
	teams bool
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
		api.Prefix + "digests":         {serve: s.serveDigests},
		api.Prefix + "digests/copy":    {serve: s.serveCopyDigests},
		api.Prefix + "ledger":          {serve: s.serveLedger},
		api.Prefix + "ledger/entry":    {serve: s.serveLedgerEntry},
		api.Prefix + "events":          {serve: s.serveEvents},
		api.Prefix + "durables/{name}": {serve: s.serveDurables},
		api.Prefix + "later/backlog":   {serve: s.serveDelayedBacklog},

		// The handlers of these routes require more than the role view.
		api.Prefix + "backup":          {serve: s.serveSaved(serveSavedRegion)},
		api.Prefix + "backup/stream":   {serve: s.serveSaved(serveSavedStream)},
		api.Prefix + "backup/messages": {serve: s.serveSaved(serveSavedMessages)},
		api.Prefix + "reach":           {serve: s.serveReach},
		"/debug/pprof/{name}":          {serve: s.serveProfile},

		"/{$}":                                    {teams: true, serve: servePage},
		"/login":                                  {teams: true, serve: s.serveLogin},
		api.Prefix + "self":                       {teams: true, serve: s.serveSelf},
		api.Prefix + "regions":                    {teams: true, serve: s.serveRegions},
		api.Prefix + "logs":                       {teams: true, serve: s.serve(logsOf)},
		api.Prefix + "catalog":                    {teams: true, serve: s.serveCatalog},
		api.Prefix + "clients":                    {teams: true, serve: s.serveClients},
		api.Prefix + "messages":                   {teams: true, serve: s.serveMessages},
		api.Prefix + "entries/{stream}/{offset}":  {teams: true, serve: s.serveEntry},
		api.Prefix + "trace":                      {teams: true, serve: s.serveTrace},
		api.Prefix + "later":                      {teams: true, serve: s.serveDelayed},
		api.Prefix + "groups":                     {teams: true, serve: s.serveGroups},
		api.Prefix + "groups/{name}/dead-letters": {teams: true, serve: s.serveDeadLetters},
		api.Prefix + "groups/{name}/history":      {teams: true, serve: s.serveGroupHistory},
		api.Prefix + "groups/{name}/members":      {teams: true, serve: s.serveMembers},
	}
}

// operationTable returns the operations by their paths below api.OperationPath. Those that are destructive or
// irreversible require users.Admin.
func (s *Server) operationTable() map[string]anyOperation {
	return map[string]anyOperation{
		"log/purge":  operation[api.PurgeRequest]{role: users.Admin, run: api.Operator.Purge},
		"log/delete": operation[api.DeleteRequest]{role: users.Admin, run: api.Operator.Delete},
		"log/queues": operation[api.QueuesRequest]{role: users.Admin, run: api.Operator.Queues},
		"log/remove": operation[api.RemoveLogRequest]{role: users.Admin, run: ifImplements(api.Retirer.RemoveLog)},
		"log/repair": operation[api.RepairRequest]{role: users.Operate, run: api.Operator.Repair},
		"log/admit":  operation[api.AdmitRequest]{role: users.Operate, run: api.Operator.Admit},
		"log/even":   operation[api.RebalanceRequest]{role: users.Operate, run: api.Operator.Even},
		"log/retire": operation[api.RetireRequest]{role: users.Operate, run: ifImplements(api.Retirer.RetireLog)},
		"log/take":   operation[api.MigrateRequest]{role: users.Operate, run: ifImplements(api.Migrator.TakeLog)},

		"link/accept-gap":  operation[api.AcceptGapRequest]{role: users.Admin, run: api.Operator.AcceptGap},
		"link/pause":       operation[api.PauseLinksRequest]{role: users.Operate, run: api.Operator.PauseLinks},
		"link/set":         operation[api.SetLinksRequest]{role: users.Operate, run: api.Operator.SetLinks},
		"ledger/republish": operation[api.RepublishRequest]{role: users.Operate, run: api.Operator.Republish},

		"region/promote": operation[api.PromoteRequest]{role: users.Admin, run: promote},
		"region/rebuild": operation[api.RebuildRegionRequest]{role: users.Admin, run: api.Operator.RebuildRegion},
		"region/remove":  operation[api.RemoveRegionRequest]{role: users.Admin, run: api.Operator.RemoveRegion},
		"region/add":     operation[api.AddRegionRequest]{role: users.Operate, run: api.Operator.AddRegion},
		"region/drain":   operation[api.DrainRegionRequest]{role: users.Operate, run: api.Operator.DrainRegion},
		"failover":       operation[api.FailoverRequest]{role: users.Operate, run: api.Operator.Failover},
		"failback":       operation[api.FailbackRequest]{role: users.Operate, run: api.Operator.Failback},
		"drill":          operation[api.DrillRequest]{role: users.Operate, run: s.drill},
		"backup/done":    operation[api.BackupDoneRequest]{role: users.Admin, run: backupDone, command: "backup"},

		"broker/remove":   operation[api.RemoveBrokerRequest]{role: users.Admin, run: ifImplements(api.BrokerRemover.RemoveBroker)},
		"broker/evacuate": operation[api.EvacuateRequest]{role: users.Admin, run: ifImplements(api.BrokerRemover.Evacuate)},
		"broker/drain":    operation[api.DrainRequest]{role: users.Operate, run: ifImplements(api.Drainer.Drain)},

		"bucket/delete": operation[api.DeleteBucketRequest]{role: users.Admin, run: ifImplements(api.BucketService.DeleteBucket)},
		"bucket/create": operation[api.CreateBucketRequest]{role: users.Operate, run: ifImplements(api.BucketService.CreateBucket)},
		"bucket/move":   operation[api.MoveBucketRequest]{role: users.Operate, run: ifImplements(api.BucketService.MoveBucket)},

		"group/delete":      operation[api.DeleteGroupRequest]{role: users.Admin, run: ifImplements(api.GroupService.DeleteGroup)},
		"group/create":      operation[api.CreateGroupRequest]{role: users.Operate, run: ifImplements(api.GroupService.CreateGroup)},
		"group/adopt":       operation[api.AdoptGroupRequest]{role: users.Operate, run: ifImplements(api.GroupAdopter.AdoptGroup)},
		"group/accept-loss": operation[api.AcceptGroupLossRequest]{role: users.Operate, run: ifImplements(api.GroupRecoverer.AcceptGroupLoss)},
		"group/republish-dead": operation[api.RepublishDeadRequest]{
			role: users.Operate, run: ifImplements(api.GroupService.RepublishDead), command: "group dead-letters republish",
		},

		// A team's user may run these on the team's own groups and topics.
		"group/drop-dead": operation[api.DropDeadRequest]{
			role: users.Admin, run: ifImplements(api.DeadLetterDropper.DropDead), command: "group dead-letters drop",
			team: forTeams((*visible).changesGroups, (*visible).checkDropDead),
		},
		"group/retry-dead": operation[api.RetryDeadRequest]{
			role: users.Operate, run: ifImplements(api.GroupRecoverer.RetryDead), command: "group dead-letters retry",
			team: forTeams((*visible).hasGroups, (*visible).checkRetryDead),
		},
		"group/reset": operation[api.ResetGroupRequest]{
			role: users.Operate, run: ifImplements(api.GroupService.ResetGroup),
			team: forTeams((*visible).changesGroups, (*visible).checkReset),
		},
		"message/publish": operation[api.PublishRequest]{
			role: users.Operate, run: ifImplements(api.MessageService.PublishMessage), command: "publishing through the admin API",
			team: forTeams((*visible).hasTopics, (*visible).checkPublish),
		},
		"later/drop": operation[api.DropDelayedRequest]{
			role: users.Operate, run: ifImplements(api.DelayedService.DropLater), command: "delayed drop",
			team: forTeams((*visible).hasTopics, (*visible).checkDropDelayed),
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
