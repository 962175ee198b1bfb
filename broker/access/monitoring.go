package access

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
)

// page is a NATS monitoring endpoint and its allowed query parameters. Parameters that list subscriptions or stream
// configurations are not allowed, because those contain Tokens.
type page struct {
	serve   func(*server.Server, http.ResponseWriter, *http.Request)
	allowed []string
}

// VirtualStreams lists the streams that the server does not know.
type VirtualStreams interface {
	Details(ctx context.Context, consumers, config bool) ([]server.StreamDetail, error)
}

// Cursors lists the consumers that the server does not know.
type Cursors interface {
	Count(stream string) int
	CursorInfos(ctx context.Context, stream string) ([]*server.ConsumerInfo, error)
}

// Monitoring serves the monitoring endpoints of the running server, with secrets redacted. parts describes the broker's copies of
// the logs that the server does not store.
func Monitoring(running func() *server.Server, parts func() []server.StreamDetail, virtual VirtualStreams, cursors Cursors) http.Handler {
	// Not at package level: the linker would keep the whole server in programs that start none.
	pages := map[string]page{
		"/varz":    {(*server.Server).HandleVarz, nil},
		"/connz":   {(*server.Server).HandleConnz, []string{"sort", "limit", "offset", "cid", "state", "acc"}},
		"/leafz":   {(*server.Server).HandleLeafz, []string{"acc"}},
		"/routez":  {(*server.Server).HandleRoutez, nil},
		"/jsz":     {(*server.Server).HandleJsz, []string{"acc", "accounts", "streams", "consumers", "offset", "limit", "leader-only", "stream-leader-only"}},
		"/healthz": {handleHealthz, []string{"js-enabled-only", "js-server-only", "js-meta-only", "details"}},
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
			w = redactingWriter{w}
			if path != "/jsz" {
				p.serve(running(), w, r)
				return
			}
			jsz := jszWriter{ResponseWriter: w, request: r, parts: parts(), cursors: cursors}
			if listsStreams(query) {
				var err error
				jsz.streams, err = virtual.Details(r.Context(), isSet(query, "consumers"), isSet(query, "config"))
				if err != nil { // an autoscaler must not conclude that there is no backlog
					http.Error(w, "cannot list the logs: "+err.Error()+"; retry", http.StatusServiceUnavailable)
					return
				}
			}
			p.serve(running(), jsz, r)
		})
	}
	return mux
}

func listsStreams(query url.Values) bool { return isSet(query, "streams") || isSet(query, "consumers") }

// PlaceholderAccount does not exist, but has a directory in JetStream's, which makes 0.5.0 refuse the data directory.
const PlaceholderAccount = "GEOMQ-FORMAT"

// handleHealthz is like the server's HandleHealthz, which would report PlaceholderAccount as an error.
func handleHealthz(s *server.Server, w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	found := s.Healthz(&server.HealthzOptions{
		JSEnabledOnly: isSet(query, "js-enabled-only"), JSServerOnly: isSet(query, "js-server-only"), JSMetaOnly: isSet(query, "js-meta-only"),
		Details: true,
	})
	problems := slices.DeleteFunc(found.Errors, func(e server.HealthzError) bool { return e.Account == PlaceholderAccount })
	health := server.HealthStatus{Status: "ok"}
	code := http.StatusServiceUnavailable
	switch {
	case len(problems) == 0:
		code = http.StatusOK
	case isSet(query, "details"):
		health = server.HealthStatus{Status: "error", Errors: problems}
	default:
		health = server.HealthStatus{Status: "unavailable", Error: problems[0].Error}
	}
	body, _ := json.Marshal(health) // it is plain data
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_, _ = w.Write(body) // the client may be gone
}

func isSet(query url.Values, name string) bool {
	set, _ := strconv.ParseBool(query.Get(name)) // the server reports an invalid value
	return set
}

// jszWriter adds streams and cursors to the logs' account in a response of /jsz. It relies on the response being written in one call.
type jszWriter struct {
	http.ResponseWriter
	request *http.Request
	parts   []server.StreamDetail
	streams []server.StreamDetail // the virtual ones
	cursors Cursors
}

// Write implements io.Writer.
func (w jszWriter) Write(response []byte) (int, error) {
	var info server.JSInfo
	if json.Unmarshal(response, &info) != nil {
		return w.ResponseWriter.Write(response) // an error message
	}
	var stored uint64
	for _, part := range w.parts {
		info.Messages += part.State.Msgs
		stored += part.State.Bytes
	}
	info.Streams += len(w.parts)
	info.Bytes += stored
	info.Store += stored
	query := w.request.URL.Query()
	if isSet(query, "stream-leader-only") {
		w.parts = slices.DeleteFunc(w.parts, func(part server.StreamDetail) bool { return part.Cluster.Leader == "" })
	}
	for _, account := range info.AccountDetails {
		if account.Name != datadir.AppAccount {
			continue
		}
		account.Store += stored
		if listsStreams(query) {
			account.Streams = append(account.Streams, w.parts...)
			info.Consumers += w.addCursors(account.Streams)
			account.Streams = append(account.Streams, w.streams...)
		}
	}
	extended, err := json.MarshalIndent(info, "", "  ")
	if err != nil {
		return 0, err
	}
	_, err = w.ResponseWriter.Write(extended)
	return len(response), err
}

// cursorsTimeout limits the wait for the cursors of parts that other brokers lead.
const cursorsTimeout = 2 * time.Second

// addCursors adds the cursors to streams, and returns their number.
func (w jszWriter) addCursors(streams []server.StreamDetail) (total int) {
	ctx, cancel := context.WithTimeout(w.request.Context(), cursorsTimeout)
	defer cancel()
	var queries sync.WaitGroup
	defer queries.Wait()
	for i := range streams {
		stream := &streams[i]
		count := w.cursors.Count(stream.Name)
		stream.State.Consumers += count
		total += count
		if count == 0 || !isSet(w.request.URL.Query(), "consumers") {
			continue
		}
		queries.Go(func() {
			infos, _ := w.cursors.CursorInfos(ctx, stream.Name) // those of a part without a leader are omitted
			for _, info := range infos {
				info.Config = nil
			}
			stream.Consumer = append(stream.Consumer, infos...)
		})
	}
	return total
}

// redactingWriter removes Tokens from responses. It relies on each response being written in one call.
type redactingWriter struct{ http.ResponseWriter }

// Write implements io.Writer.
func (d redactingWriter) Write(answer []byte) (int, error) {
	_, err := d.ResponseWriter.Write(withoutTokens(answer))
	return len(answer), err
}
