// Package leafs finds the leaf nodes that are attached to a region, and their streams that capture the topics of logs.
//
//	all, err := tenants.Leafs(ctx, conn, s, topics)
//
// A leaf node identifies itself at $SYS.REQ.USER.INFO, and lists its streams if its JetStream has a domain. List waits
// for replies, so do not call it often. Leaf nodes that do not reply are omitted.
//
// Package buckets creates the streams through which NATS clients access multi-region KV buckets.
//
//	b := tenants.Buckets{API: api, Remove: remove}
//	err := b.Open(ctx, log) // KV_conf mirrors the local copy of KV1=conf@us-east
//
// Each stream mirrors the local copy of the bucket's log, so revisions equal the log's offsets in every region. It
// holds only derived data and is rebuilt whenever it is wrong. Open is idempotent, but must not be called concurrently
// for one bucket.
//
// Package own lets clients create their own streams, KV buckets and object stores alongside geomq's logs.
//
//	streams := tenants.NewClientStreams(api, infos, "", virtual)
//	streams.Reserve(topics) // for each log
//	err := streams.Serve()
//
// # Rules
//
// Requests from account APP that change a stream are redirected to access.InterceptAPI in the system account, where the
// agent checks them. A request for a client's own stream is forwarded to JetStream on the client's behalf. Any other is
// rejected with an error that names the alternative. Only requests from client connections are accepted, because
// JetStream publishes stored messages and responses to any reply subject.
//
// A client's stream may neither capture nor republish to a log's topics or geomq's own subjects. It exists in one
// region and has JetStream's guarantees.
//
// # Concurrency
//
// All methods are safe for concurrent use. Reserve waits for the stream creations that were checked before it.
//
// Package teams gives each team its own account on the embedded server, with access to logs according to its rights.
//
//	t := tenants.NewTeams(server, clustered, list)
//	err := t.Install(s) // before s starts
//	err = t.Serve(conn, streams) // handles their requests
//	err = t.Set(changed) // at run time
//
// # Rules
//
// Permissions cannot isolate users within one account, because JetStream publishes on a client's behalf without
// checking them. A team's users therefore have their own account, in which they share subjects, streams, buckets and
// object stores. Streams with "@" in their names are logs, which are in the logs' account and are reached as follows:
//
//   - Publishing: the team's account imports only the topics that the team may write.
//   - JetStream API: all requests go to the agent (requests.go), which executes them for the team or passes them to
//     package own.
//   - Fetches and acks: the agent relays them (relay.go) if the team may use the stream and the consumer.
//   - Deliveries and responses: the logs' account publishes them below the team's prefix, whatever the reply subject,
//     and the server delivers them in the team's account.
//
// A consumer that team shop creates on a log as "reader" is stored as "shop@reader".
//
// Read-only users share the implicit team users.Readers, which reads every log, imports no topic and cannot create
// streams.
//
// # Concurrency and failure
//
// All methods are safe for concurrent use. A stopped server loses its accounts but not their streams, and Install
// recreates the accounts. Clients repeat requests that are lost.
package tenants
