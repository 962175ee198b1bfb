// Package profiles serves the Go runtime's profiles over HTTP, in the format of `go tool pprof`.
//
// It does no access control; the admin API does. It is separate from package admin because importing net/http/pprof
// registers unauthenticated handlers on http.DefaultServeMux, which must not happen to programs that only use the
// admin client.
package profiles
