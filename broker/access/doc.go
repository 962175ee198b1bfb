// Package access defines a broker's accounts, users and permissions, and authenticates connections.
//
// All internal credentials are derived from the deployment's secret. The queues of a log with several queues are written at
// subjects that contain a [Token]. Nothing that clients can read or subscribe to reveals it, and [Redact] removes it from responses.
//
// # Authentication
//
// An [Authenticator] is used if the deployment has a users file, leaf nodes or rotatable keys. geomq's internal users
// come from the server configuration. Other nodes authenticate with one of the deployment's current keys. Listed users
// authenticate with a password, an nkey or a certificate. A client without credentials gets the same permissions as in
// a deployment without users, unless unlisted clients are rejected. Wrong credentials are always rejected, so that a
// mistyped password is noticed.
//
// Behind a gateway that terminates TLS, the connection's certificate is the gateway's and is not used as a login. The
// client's certificate is used instead if the gateway is a node's, or its user forwards logins; see users.Forwarded.
//
// The server's options are never reloaded, because that would drop the gate's mappings.
//
// The broker calls geomq for each connection instead, so the users file can change at run time. JWTs or an
// authentication service would add a dependency to every connection.
//
// # Messages that JetStream publishes for a client
//
// JetStream publishes to reply and deliver subjects without checking permissions. Every request that changes a stream
// is therefore routed to geomq first (permissions.go). That depends on the server's internals, and
// TestAPIReplySubjectsHaveNoEffect detects a change. These alternatives were rejected:
//
//   - If all clients had a separate account, they would have to export the subjects of push consumers.
//   - A filtering proxy would have to parse all client traffic.
//   - Clients may not mirror a log, because a mirror answers direct gets in the log's place, and denies messages that
//     it has not copied yet.
//
// The gossip key can be rotated, but the secret subjects of queues cannot change with it. Their secret is therefore
// stored in the data directory.
//
// The monitoring endpoint omits subscriptions and the configurations of stored streams, because they contain these
// subjects.
//
// # Leaf nodes
//
// Leaf nodes use TLS whenever the node has a certificate, even with tls.optional. While a log is closed, a publish on a
// leaf node times out instead of failing with "no responders".
//
// # Concurrency
//
// All methods are safe for concurrent use. A client that connects during [Authenticator.Set] is either checked against
// the new users or disconnected.
package access
