// Package access defines a broker's access control: accounts, users, passwords, the subjects that are denied to
// clients, and the redaction of stream info.
//
//	config += access.Accounts(secret, region, teams)
//	response = infos.For(endpoint, response) // redacted for clients
//
// All credentials are derived from the deployment's secret. An internal stream is written at a subject that contains a
// Token. Nothing that clients can read or subscribe to reveals it, and Infos redacts it from responses.
package access
