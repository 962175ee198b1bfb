// Package access defines a broker's access control: accounts, users, passwords, the subjects that are denied to
// clients, and the redaction of stream info.
//
//	config += access.Accounts(secret, region, teams)
//	response = infos.For(endpoint, response) // redacted for clients
//
// All credentials are derived from the deployment's secret. An internal stream is written at a subject that contains a
// Token. Nothing that clients can read or subscribe to reveals it, and Infos redacts it from responses.
//
// Package logins authenticates connections to a broker whose deployment has a users file, leaf nodes or rotatable keys.
//
//	l := access.NewAuthenticator(access.AuthConfig{…}, directory)
//	l.Before(opts) // installs l; call it for each server start
//	l.Set(changed) // disconnects the affected clients
//	l.Seen() // unlisted clients, admitted or rejected
//
// geomq's internal users come from the server configuration. Other nodes authenticate with one of the deployment's
// current keys. Listed users authenticate with a password, an nkey or a certificate. A client without credentials gets
// the same permissions as in a deployment without users, unless the directory rejects unlisted clients. Wrong
// credentials are always rejected, so that a mistyped password is noticed.
//
// Behind a gateway that terminates TLS, the connection's certificate is the gateway's and is not used as a login. The
// client's certificate is used instead if a node's gateway has signed it; see users.Forwarded.
//
// The server's options are never reloaded, because that would drop the gate's mappings.
//
// # Concurrency
//
// All methods are safe for concurrent use. A client that connects during Set is either checked against the new
// directory or disconnected.
package access
