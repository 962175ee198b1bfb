// Package access defines a broker's accounts, users and permissions, and authenticates connections.
//
// All internal credentials are derived from the deployment's secret. An internal stream is written at a subject that
// contains a [Token]. Nothing that clients can read or subscribe to reveals it, and [Infos] redacts it from responses.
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
// client's certificate is used instead if a node's gateway has signed it; see users.Forwarded.
//
// The server's options are never reloaded, because that would drop the gate's mappings.
//
// # Concurrency
//
// All methods are safe for concurrent use. A client that connects during [Authenticator.Set] is either checked against
// the new users or disconnected.
package access
