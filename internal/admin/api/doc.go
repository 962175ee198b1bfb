// Package api defines the requests and responses of a node's HTTP API, and the interfaces through which features serve
// them. Features import only this package. Package admin exports its types under stable names.
//
// The JSON form of these types is a stable interface: nodes of different releases exchange it, and --json prints it.
// A request validates itself in its method In, which also returns the region that must run it.
//
// The methods and fields of these types are part of the stable API too. Helpers that the client, the server and package
// assess share are therefore functions, such as [IsWitness]. http.go has the conventions of the protocol that both ends
// apply.
package api
