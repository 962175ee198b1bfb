package apiserver

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
)

const (
	defaultMessages, maxMessages = 50, 200
	maxMessageWait               = 20 * time.Second
)

func (s *Server) serveMessages(w http.ResponseWriter, r *http.Request, list api.ListMessages) error {
	q, err := messageQuery(r.URL.Query())
	if err = cmp.Or(err, visibleTo(r).checkStream(q.Stream)); err != nil {
		return err
	}
	if s.elsewhere(w, r) {
		return nil
	}
	page, err := list(r.Context(), q)
	page.Messages = append([]api.Message{}, page.Messages...)
	return respond(w, page, err)
}

func messageQuery(values url.Values) (q api.MessageQuery, err error) {
	q.Stream, q.Limit = values.Get("stream"), defaultMessages
	offset := func(to *geo.Offset) func(string) error {
		return func(text string) error {
			n, err := strconv.ParseUint(text, 10, 63)
			*to = geo.Offset(max(n, 1))
			return err
		}
	}
	for _, p := range []struct {
		name, want string
		parse      func(string) error
	}{
		{"from", "an offset", offset(&q.From)},
		{"before", "an offset", offset(&q.Before)},
		{"since", "a time such as 2026-03-01T09:30:00Z", func(text string) (err error) { q.Since, err = time.Parse(time.RFC3339Nano, text); return err }},
		{"subject", "a subject, which may have wildcards", func(text string) (err error) {
			_, err = geo.ParseTopic("any." + text) // unlike a topic, it may begin with a wildcard
			q.Subject = geo.Topic(text)
			return err
		}},
		{"wait", "a duration such as 10s", func(text string) (err error) { q.Wait, err = time.ParseDuration(text); return err }},
	} {
		if text := values.Get(p.name); text != "" && p.parse(text) != nil {
			return q, fmt.Errorf("%w: %s must be %s, not %q", api.ErrBadRequest, p.name, p.want, text)
		}
	}
	forwards := q.From > 0 || !q.Since.IsZero()
	conflicting := forwards && !api.ExactlyOne(q.From > 0, !q.Since.IsZero(), q.Before > 0)
	if q.Stream == "" || conflicting {
		return q, fmt.Errorf("%w: name a log and at most one of from, since and before, e.g. ?stream=ORDERS@us-east&from=42", api.ErrBadRequest)
	}
	err = limitParam(values, &q.Limit)
	q.Limit, q.Wait = min(q.Limit, maxMessages), min(q.Wait, maxMessageWait)
	return q, err
}

func (s *Server) serveEntry(w http.ResponseWriter, r *http.Request, read api.ReadEntry) error {
	offset, err := strconv.ParseUint(r.PathValue("offset"), 10, 64)
	if err != nil || offset == 0 {
		return fmt.Errorf("%w: %q is not a valid offset; offsets start at 1", api.ErrBadRequest, r.PathValue("offset"))
	}
	if s.elsewhere(w, r) {
		return nil
	}
	view, err := read(r.Context(), r.PathValue("stream"), geo.Offset(offset))
	if team := visibleTo(r); !team.entry(r.PathValue("stream"), view.Subject) {
		err = team.checkStream(r.PathValue("stream"))
	}
	return respond(w, view, err)
}
