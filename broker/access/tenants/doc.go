// Package tenants manages what applications have on a broker besides logs: their own streams, team accounts, KV buckets
// and leaf nodes.
//
// # Client streams
//
// Package partapi answers the infos and gets of logs, and [ClientStreams] passes them to it.
//
// Requests from account APP that change a stream are redirected to [ClientStreams]. A request for a client's own stream
// is forwarded to JetStream. Any other is rejected with an error that names the alternative. Only requests from client
// connections are accepted, because JetStream publishes stored messages and responses to any reply subject.
//
// A client's stream may neither capture nor republish to a log's topics or geomq's own subjects. It exists in one
// region and has JetStream's guarantees. Reserve waits for the stream creations that were checked before it.
//
// # Teams
//
// Permissions cannot isolate users within one account, because JetStream publishes on a client's behalf without
// checking them. [Teams] therefore gives each team an account, in which its users share subjects, streams, buckets and
// object stores. Streams with "@" in their names are logs, which are reached as follows:
//
//   - Publishing: the team's account imports only the topics that the team may write. Each message of a batch is checked
//     against the same topics (batches.go).
//   - JetStream API: the agent executes requests for the team (requests.go) or passes them to ClientStreams.
//   - Fetches, acks, confirmations and the requests of group members: the agent relays them (relay.go) if the team may
//     use the stream and the consumer.
//   - Deliveries and responses: the logs' account publishes them below the team's prefix, whatever the reply subject,
//     and the server delivers them in the team's account.
//
// A consumer that team shop creates on a log as "reader" is stored as "shop@reader". Read-only users share the implicit
// team users.Readers, which reads every log, imports no topic and cannot create streams. A stopped server loses its
// accounts but not their streams, and Install recreates the accounts. Clients retry lost requests.
//
// A team's fetches, direct gets and acknowledgements take one more hop in the broker, and its publishes cross accounts.
// In a cluster, each of its messages is matched against two subjects per readable stream, so the right to read 100 logs
// more than halves its throughput. Imports alone would not work, because an imported fetch ends at the first empty
// message, and any reader of a log could acknowledge for all of its consumers. A JetStream domain for logs would
// require two contexts in every application.
//
// For a JetStream API request, the server reports the account, which identifies the team. For a relayed request, the
// agent puts the team into the reply subject. TestTeamCannotReachAnotherTeam lists the routes, subscriptions and
// request codes of a running node, and tries them on another team's objects. It fails for one that it has no class for.
//
// While a member of a team subscribes to ">" or "_INBOX.>", other members may see an inbox as the subject of a log's
// messages. A team cannot reuse the name of a replicated bucket.
//
// # Replicated buckets
//
// [Buckets] creates the stream of each multi-region KV bucket as a mirror of the local copy of its log, so revisions
// equal offsets in every region. It holds only derived data and is rebuilt if it diverges. A key's value is read from the
// log (bucket_reads.go), and the mirror gets a new consumer only after its copies have been compared with the log (bucket_watchers.go).
//
// # Leaf nodes
//
// A leaf node identifies itself at $SYS.REQ.USER.INFO, and lists its streams if its JetStream has a domain. [Leafs]
// waits for these replies, so do not call it often. Leaf nodes that do not reply are omitted.
//
// # Concurrency
//
// All methods are safe for concurrent use, except Buckets.Open for the same bucket.
package tenants
