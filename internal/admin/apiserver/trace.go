package apiserver

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
)

func (s *Server) serveTrace(w http.ResponseWriter, r *http.Request, trace api.TraceMessage) error {
	if s.elsewhere(w, r) {
		return nil
	}
	q, err := traceQuery(r.URL.Query())
	team := visibleTo(r)
	if err = cmp.Or(err, team.checkStream(q.Stream)); err != nil {
		return err
	}
	page, err := trace(r.Context(), q)
	page.Entries = append([]api.TracedEntry{}, page.Entries...)
	for i := range page.Entries {
		page.Entries[i].Groups = slices.DeleteFunc(append([]api.TracedGroup{}, page.Entries[i].Groups...), func(g api.TracedGroup) bool { return !team.group(g.Name, q.Stream) })
	}
	return respond(w, page, err)
}

func traceQuery(values url.Values) (q api.TraceQuery, err error) {
	q.Stream, q.ID = values.Get("stream"), values.Get("id")
	if q.Stream == "" || q.ID == "" {
		return q, fmt.Errorf("%w: name a log and a message, e.g. ?stream=ORDERS@us-east&id=42", api.ErrBadRequest)
	}
	for name, to := range map[string]*geo.Offset{"first": &q.Range.First, "last": &q.Range.Last} {
		if text := values.Get(name); text != "" {
			offset, err := strconv.ParseUint(text, 10, 64)
			if err != nil {
				return q, fmt.Errorf("%w: %s must be an offset, not %q", api.ErrBadRequest, name, text)
			}
			*to = geo.Offset(offset)
		}
	}
	for name, to := range map[string]*time.Time{"since": &q.Since, "until": &q.Until} {
		if text := values.Get(name); text != "" {
			if *to, err = time.Parse(time.RFC3339Nano, text); err != nil {
				return q, fmt.Errorf("%w: %s must be a time such as 2026-03-01T09:30:00Z, not %q", api.ErrBadRequest, name, text)
			}
		}
	}
	return q, nil
}
