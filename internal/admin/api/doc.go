// Package api defines the requests and responses of a node's HTTP API, and the [Handlers] through which features serve
// them. Features import only this package.
//
// The JSON form of these types is a stable interface: nodes of different releases exchange it, and --json prints it.
// A request validates itself in its method In, which also returns the region that must run it. http.go has the
// conventions of the protocol that both ends apply.
package api
