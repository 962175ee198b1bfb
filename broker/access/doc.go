// Package access says who may do what at a broker: its accounts, users and passwords, what clients may
// not publish and hear, and what they are told of streams.
//
//	config += access.Accounts(secret, region, teams)
//	answer = infos.For(endpoint, answer) // what clients may know of it
//
// Everything follows from the deployment's secret. A stream of geomq's own is written at a subject with a Token,
// which nothing that clients can read or listen to names; Infos leaves it out of what it tells.
package access
