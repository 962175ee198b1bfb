// Package apiserver serves a node's HTTP API: health checks, Prometheus metrics, the dashboard, and the versioned JSON
// API. A Server gets its data from an api.Backend, which package node implements.
//
//	GET /healthz                         liveness
//	GET /readyz                          503 and the reason until the node is ready
//	GET /readyz?gateway=true             also 200 while its gateway has failed over
//	GET /metrics                         Prometheus metrics
//	GET /                                the dashboard
//	GET /api/v1/status?scope=local|all   full status and assessment
//	GET /api/v1/regions, /logs, /links   parts of the status, same parameter
//	GET /api/v1/desk, /lags              dashboard data, same parameter
//	GET /api/v1/digests?stream=&first=&last=&step=1024|1&quick=1
//	GET /api/v1/catalog, /clients        logs and buckets; connections. With ?region=&node=
//	GET /api/v1/messages?stream=&from=|since=|before=&subject=&limit=&wait=&region=
//	GET /api/v1/entries/{stream}/{offset}
//	GET /api/v1/ledger?region=&stream=&open=&after=&limit=
//	GET /api/v1/ledger/entry?region=&id=
//	GET /api/v1/events?after=&kind=&log=&from=&limit=&wait=
//	GET /api/v1/groups, /groups/{name}/history, /groups/{name}/dead-letters?limit=
//	GET /api/v1/reach?region=&node=&boot=&nats=&gossip=&admin=  connectivity check between nodes
//	POST /api/v1/do/log/purge, region/drain, …  operations
//
// routes.go has two tables: the read-only routes, and the operations with their roles. Both say what a team's user may do
// without a role.
//
// # Operations
//
// Every change is an Operation, sent as JSON by POST. Any node accepts it and forwards it
// at most once, to a node of the region that must run it. The response is NDJSON: {"step":…} for progress, {} as a
// keepalive, and finally {"outcome":…} or {"error":…}. A response without a final line was truncated; sending the
// operation again completes it. With "dry_run" the steps are only planned. An operation is cancelled when its client
// disconnects.
//
// If there is a users file, each operation requires a role. On a non-loopback listener it also requires a login, a
// client certificate or insecure: true. To prevent cross-site request forgery, it must have the Geomq-Verb header and
// the content type application/json. Browsers send these cross-site only after a preflight request, which gets a 405. A
// foreign Origin is also rejected.
//
// # Guarantees
//
// All other routes are read-only and accept only GET and HEAD. The response time is bounded however many nodes are
// unreachable. Such nodes appear in Status.Problems, and their data is omitted rather than stale. A digest stream ends
// with {"done":true}, so truncation is detectable. Requests for unknown host names are rejected, to prevent DNS
// rebinding.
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
// Give a Server a Backend whose Local returns a fixed Status, listen on 127.0.0.1:0, and use a Client. Routes that need
// an Archive or an Operator return ErrNotReady if the Backend does not implement it.
package apiserver
