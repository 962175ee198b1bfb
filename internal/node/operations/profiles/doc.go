// Package profiles serves the Go runtime's profiles over HTTP, in the format of `go tool pprof`.
//
// This fetches a profile of 30 s of CPU time as the user ann:
//
//	curl --fail --cacert ca.crt --user ann -o cpu.pprof 'https://HOST:8300/debug/pprof/profile?seconds=30'
//	go tool pprof -top cpu.pprof
//
// A node records one CPU profile at a time. With seconds=30, the profiles heap and allocs show the change during that
// period. goroutine?debug=2 has the stacks of all goroutines as text, and trace?seconds=1 is an execution trace. The
// command line of the process is not served.
//
// The package does no access control; the admin API does. It is separate from package admin because importing
// net/http/pprof registers unauthenticated handlers on http.DefaultServeMux, which must not happen to programs that
// only use the admin client.
package profiles
