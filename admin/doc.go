// Package admin is the Go interface to a node's HTTP API, which the command line and the dashboard use.
//
//	client, err := admin.NewClient("http://127.0.0.1:8300")
//	status, err := client.Status(ctx, admin.ScopeAll)
//	for _, problem := range status.CriticalProblems() { ... }
//
// Any node can answer for all regions. With ScopeAll it queries every node that gossip knows, merges the responses, and
// lists the nodes that did not respond. Every change is an Operation, which Client.Do sends. Errors match the sentinels
// of this package, such as ErrRefused.
//
// This package holds the stable names. Four packages under geomq/internal/admin define them, and document their fields
// and methods:
//
//   - api has the types of requests and responses, and the interfaces that a node implements.
//   - apiclient has Client.
//   - apiserver has Server, with the routes, the metrics and the dashboard.
//   - assess merges the Status of several nodes, and finds its problems and the possible loss.
package admin
