package apiserver

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/mirror/verify"
)

// linesPerDeadline is the number of lines after which the write deadline is extended.
const linesPerDeadline = 64

func (s *Server) serveCopyDigests(w http.ResponseWriter, r *http.Request, digests api.ReadCopyDigests) error {
	return s.serveDigests(w, r, api.ReadDigests(digests))
}

// serveDigests writes one Stretch per line. After the first line the status code is fixed, so an error is sent as the
// last line.
func (s *Server) serveDigests(w http.ResponseWriter, r *http.Request, digests api.ReadDigests) error {
	q, err := s.digestQuery(r.URL.Query())
	if err != nil {
		return err
	}
	out := digestStream{w: w, lines: json.NewEncoder(w)}
	if q.Range.Len() > 0 {
		err = digests(r.Context(), q, out.write)
	}
	out.end(err)
	return nil
}

// digestQuery parses the parameters. first and last default to the bounds of the local log.
func (s *Server) digestQuery(values url.Values) (api.DigestQuery, error) {
	q := api.DigestQuery{Stream: values.Get("stream"), Step: geo.BlockSize, Quick: values.Get("quick") == "1"}
	if q.Stream == "" {
		return q, fmt.Errorf("%w: specify the stream, e.g. ?stream=ORDERS@us-east", api.ErrBadRequest)
	}
	switch step := values.Get("step"); step {
	case "", "1024":
	case "1":
		q.Step = 1
	default:
		return q, fmt.Errorf("%w: step must be 1024 or 1, not %q", api.ErrBadRequest, step)
	}
	if !values.Has("first") || !values.Has("last") {
		log, err := s.localLog(q.Stream)
		if err != nil {
			return q, err
		}
		q.Range = geo.Range{First: max(log.First, 1), Last: log.Last}
	}
	if err := offsetParam(values, "first", &q.Range.First); err != nil {
		return q, err
	}
	if err := offsetParam(values, "last", &q.Range.Last); err != nil {
		return q, err
	}
	if explicit := values.Has("first") && values.Has("last"); explicit && q.Range.Len() == 0 {
		return q, fmt.Errorf("%w: last (%d) is before first (%d)", api.ErrBadRequest, q.Range.Last, q.Range.First)
	}
	return q, nil
}

func (s *Server) localLog(stream string) (api.Log, error) {
	local := s.cfg.Backend.Local()
	for _, l := range local.Logs {
		if l.Stream == stream {
			return l, nil
		}
	}
	return api.Log{}, fmt.Errorf("%w: %s holds no stream %q", api.ErrNotFound, local.Region, stream)
}

func offsetParam(values url.Values, name string, to *geo.Offset) error {
	if !values.Has(name) {
		return nil
	}
	n, err := strconv.ParseUint(values.Get(name), 10, 63)
	if err != nil || n == 0 {
		return fmt.Errorf("%w: %s=%q is not a valid offset; offsets start at 1", api.ErrBadRequest, name, values.Get(name))
	}
	*to = geo.Offset(n)
	return nil
}

// digestStream writes the lines of one response.
type digestStream struct {
	w       http.ResponseWriter
	lines   *json.Encoder
	written int
}

func (d *digestStream) write(s verify.Stretch) error {
	if d.written == 0 {
		d.w.Header().Set("Content-Type", "application/x-ndjson")
	}
	if d.written%linesPerDeadline == 0 {
		// The whole response may take long. Only a stalled reader times out.
		http.NewResponseController(d.w).SetWriteDeadline(time.Now().Add(2 * api.WriteTimeout))
	}
	d.written++
	return d.lines.Encode(s)
}

func (d *digestStream) end(err error) {
	switch {
	case err != nil && d.written == 0:
		fail(d.w, err)
	case err != nil:
		_, code := classify(err)
		d.lines.Encode(api.ErrorBody{Error: &api.ErrorText{Code: code, Message: err.Error()}})
	default:
		d.w.Header().Set("Content-Type", "application/x-ndjson")
		d.lines.Encode(api.DoneLine{Done: true})
	}
}
