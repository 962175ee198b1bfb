// Package apiserver serves a node's HTTP API: health checks, Prometheus metrics, the dashboard, and the versioned JSON
// API. A Server reads the node's state from a [Backend], and passes queries and operations to the handlers that features
// have registered in api.Handlers. New fails unless each route has exactly one.
//
//	GET /healthz                         liveness
//	GET /readyz                          503 until the node is ready, with the reason for a caller who has a role
//	GET /readyz?gateway=true             also 200 while its gateway has failed over
//	GET /metrics                         Prometheus metrics
//	GET /                                the dashboard
//	GET /api/v1/status?scope=local|all   full status and assessment
//	GET /api/v1/status?stream=           this node's copy of one log, without a loss assessment
//	GET /api/v1/regions, /logs, /links   parts of the status. With ?scope=
//	GET /api/v1/desk, /lags              dashboard data. With ?scope=
//	GET /api/v1/digests?stream=&first=&last=&step=1024|1&quick=1
//	GET /api/v1/catalog, /clients        logs and buckets; connections. With ?region=&node=
//	GET /api/v1/messages?stream=&from=|since=|before=&subject=&limit=&wait=&region=
//	GET /api/v1/entries/{stream}/{offset}
//	GET /api/v1/trace?stream=&id=&region=  the locations of a message
//	GET /api/v1/later?log=&limit=        the pending delayed messages of all brokers of the region
//	GET /api/v1/logs/kept                the node's settings that can delete data, which a region's nodes compare
//	GET /api/v1/later/backlog?log=       the count of a log's pending delayed messages
//	GET /api/v1/ledger?region=&node=&stream=&open=&after=&limit=
//	GET /api/v1/ledger/entry?region=&node=&id=
//	GET /api/v1/events?after=&kind=&log=&from=&limit=&wait=
//	GET /api/v1/groups, /groups/{name}/history, /groups/{name}/dead-letters?limit=
//	GET /api/v1/groups/{name}/members?region=&node=  a group's NATS and RocketMQ clients at one node
//	GET /api/v1/durables/{name}?log=&team=  clients' durable consumers of that name in this region
//	GET /api/v1/self                     the caller's identity, and the operations that it may run
//	GET /api/v1/backup, /backup/stream, /backup/messages  the data that geomq backup reads. With ?region=
//	GET /api/v1/reach?region=&node=&boot=&nats=&gossip=&admin=  connectivity check between nodes
//	GET /debug/pprof/{name}              a profile of the process
//	GET /login                           makes a browser prompt for credentials
//	POST /api/v1/do/log/purge, region/drain, …  operations
//
// routes.go has two tables: the read-only routes, and the operations with their roles. Both say what a team's user may do
// without a role.
//
// In the response of /api/v1/later, the field missing lists the logs that have no leader. If nothing else is pending,
// the status is then 503. A NATS client is listed as a member of a group while it waits for messages and for a minute
// after a request, unless it consumes the stream of a single origin.
//
// In a response of /readyz, an elected master reports its remaining lease in the header Geomq-Lease. Gateways fetch
// /readyz?logs=true whenever the header Geomq-Logs changes; see package serving.
//
// # Operations
//
// Every change is an Operation, sent as JSON by POST. Any node accepts it and forwards it
// at most once, to a node of the region that must run it. The response is NDJSON: {"step":…} for progress, {} as a
// keepalive, and finally {"outcome":…} or {"error":…}. A response without a final line was truncated; sending the
// operation again completes it. With "dry_run" the steps are only planned. An operation is cancelled when its client
// disconnects. It waits up to 3 s for a log that has no leader, and is refused after that.
//
// Each operation requires a role. To prevent cross-site request forgery, it must also have the Geomq-Verb header and
// the content type application/json. Browsers send these cross-site only after a preflight request, which gets a 405. A
// foreign Origin is also rejected. The region that runs an operation authorizes it with its own users file.
//
// # Access
//
// Roles come from the users file, and a certificate that it does not list has none. A caller without credentials is an
// administrator over plaintext on a loopback listener, or with Config.Insecure, unless the file refuses unlisted callers.
// Only /healthz and /readyz need no role, and then name no log, topic or group. /readyz?logs=true and /metrics require the
// role view. Backups and profiles require the role admin.
//
// # Teams
//
// A team's requests for other logs and groups are refused whether or not these exist. For a team, only the 1,000
// pending messages of a log that are due first are searched.
//
// # Console
//
// The console shows a group's newest 1,000 dead letters, the 1,000 delayed messages that are due first, the keys of a
// bucket's newest 2,000 revisions, and 1,000 connections of a node. Following a log keeps the newest 200 messages.
// Without a subject filter, it skips messages when the log grows faster than the page reads. A group is marked as
// falling behind if its oldest unprocessed message is more than 30 s old, or if it has a backlog and no members.
//
// # Metrics
//
// The label queue is 0 for a log with one queue, or "sole" if the log has also had numbered queues. geomq_troubles also
// counts a region that has been suspect for 10 s without a failover decision. The publish latency includes queueing,
// the fsync of flush sync, and the replication within a cluster. A log that is retired or being migrated has no
// geomq_log_* metrics.
//
// # Guarantees
//
// All other routes are read-only and accept only GET and HEAD. The response time is bounded however many nodes are
// unreachable. Such nodes appear in Status.Problems, and their data is omitted rather than stale. A digest stream ends
// with {"done":true}, so truncation is detectable. Requests for unknown host names are rejected, to prevent DNS
// rebinding.
//
// A status query waits 2 s for other nodes, and up to 6 s with many logs.
//
// Errors have the form {"error":{"code":"…","message":"…"}} and a matching status code.
//
// # Concurrency
//
// A Server is safe for concurrent use. Run returns after its context is cancelled and all requests have ended. Close is
// idempotent and may be called at any time.
//
// # Testing
//
// Give a Server a Backend whose Local returns a fixed Status, and the result of apitest.NewHandlers. Listen on
// 127.0.0.1:0, and use a Client.
package apiserver
