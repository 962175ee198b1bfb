// Package apiclient calls a node's HTTP API, for the command line, for standalone gateways, and for other nodes.
//
// A Client is safe for concurrent use. Its errors are an *Error if the node refused the request, an *UnreachableError if
// there was no complete response, and a *ForeignError if the server is not a compatible node. Each matches a sentinel
// of package api.
package apiclient
