package access

import (
	"net/http"
	"net/url"

	"github.com/nats-io/nats-server/v2/server"
)

// page is a NATS monitoring endpoint and its allowed query parameters. Parameters that list subscriptions or stream
// configurations are not allowed, because those contain Tokens.
type page struct {
	serve   func(*server.Server, http.ResponseWriter, *http.Request)
	allowed []string
}

// Monitoring serves the monitoring endpoints of the running server, with secrets redacted.
func Monitoring(running func() *server.Server) http.Handler {
	// Not at package level: the linker would keep the whole server in programs that start none.
	pages := map[string]page{
		"/varz":    {(*server.Server).HandleVarz, nil},
		"/connz":   {(*server.Server).HandleConnz, []string{"sort", "limit", "offset", "cid", "state", "acc"}},
		"/leafz":   {(*server.Server).HandleLeafz, []string{"acc"}},
		"/routez":  {(*server.Server).HandleRoutez, nil},
		"/jsz":     {(*server.Server).HandleJsz, []string{"acc", "accounts", "streams", "offset", "limit", "leader-only", "stream-leader-only"}},
		"/healthz": {(*server.Server).HandleHealthz, []string{"js-enabled-only", "js-server-only", "js-meta-only", "details"}},
	}
	mux := http.NewServeMux()
	for path, p := range pages {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			query, allowed := r.URL.Query(), url.Values{}
			for _, name := range p.allowed {
				if query.Has(name) {
					allowed.Set(name, query.Get(name))
				}
			}
			r = r.Clone(r.Context())
			r.URL.RawQuery = allowed.Encode()
			p.serve(running(), redactingWriter{w}, r)
		})
	}
	return mux
}

// redactingWriter removes Tokens from responses. It relies on each response being written in one call.
type redactingWriter struct{ http.ResponseWriter }

// Write implements io.Writer.
func (d redactingWriter) Write(answer []byte) (int, error) {
	_, err := d.ResponseWriter.Write(withoutTokens(answer))
	return len(answer), err
}
