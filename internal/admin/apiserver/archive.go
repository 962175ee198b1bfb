package apiserver

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
)

const (
	// pageSize is the default number of rows in a response, and maxPage is the limit.
	pageSize = 100
	maxPage  = 1000
	// maxWait limits a long poll for events and must be below api.WriteTimeout. pollInterval is how often it checks.
	maxWait      = 20 * time.Second
	pollInterval = 200 * time.Millisecond
)

func serveLosses(w http.ResponseWriter, r *http.Request, list api.ListLosses) error {
	losses, err := list(r.Context())
	return respond(w, losses, err)
}

func (s *Server) serveLedger(w http.ResponseWriter, r *http.Request, list api.ListLedger) error {
	if s.elsewhere(w, r) {
		return nil
	}
	q, err := ledgerQuery(r.URL.Query())
	if err != nil {
		return err
	}
	page, err := list(r.Context(), q)
	page.Records = append([]api.LedgerRecord{}, page.Records...)
	return respond(w, page, err)
}

func ledgerQuery(values url.Values) (api.LedgerQuery, error) {
	q := api.LedgerQuery{Stream: values.Get("stream"), After: values.Get("after"), Limit: pageSize}
	switch open := values.Get("open"); open {
	case "", "0", "false":
	case "1", "true":
		q.Open = true
	default:
		return q, fmt.Errorf("%w: open must be true or false, not %q", api.ErrBadRequest, open)
	}
	return q, limitParam(values, &q.Limit)
}

func limitParam(values url.Values, to *int) error {
	if !values.Has("limit") {
		return nil
	}
	n, err := strconv.Atoi(values.Get("limit"))
	if err != nil || n < 1 || n > maxPage {
		return fmt.Errorf("%w: limit must be a number from 1 to %d, not %q", api.ErrBadRequest, maxPage, values.Get("limit"))
	}
	*to = n
	return nil
}

func (s *Server) serveLedgerEntry(w http.ResponseWriter, r *http.Request, read api.ReadLedgerEntry) error {
	if s.elsewhere(w, r) {
		return nil
	}
	id := r.URL.Query().Get("id")
	if id == "" {
		return fmt.Errorf("%w: name the record, e.g. ?id=ORDERS@us-east/1/42", api.ErrBadRequest)
	}
	entry, err := read(r.Context(), id)
	return respond(w, entry, err)
}

// serveEvents returns the matching events after the cursor, optionally waiting for the first.
func serveEvents(w http.ResponseWriter, r *http.Request, list api.ListEvents) error {
	q, err := eventQuery(r.URL.Query())
	if err != nil {
		return err
	}
	deadline := time.Now().Add(q.Wait)
	for {
		page, err := list(r.Context(), q.After, q.Limit)
		if err != nil {
			return err
		}
		q.After = page.Next
		page.Events = slices.DeleteFunc(slices.Clone(page.Events), func(e api.Event) bool { return !matchesEvent(q, e) })
		timedOut := !page.More && !time.Now().Before(deadline)
		if len(page.Events) > 0 || timedOut {
			page.Events = append([]api.Event{}, page.Events...)
			return respond(w, page, nil)
		}
		if !page.More && !sys.Sleep(r.Context(), pollInterval) {
			return fmt.Errorf("%w: the node is stopping", api.ErrNotReady) // or the client has disconnected
		}
	}
}

func eventQuery(values url.Values) (api.EventQuery, error) {
	q := api.EventQuery{Kinds: values["kind"], Log: values.Get("log"), Region: geo.Region(values.Get("from")), Limit: pageSize}
	var err error
	if q.After, err = api.ParseEventCursor(values.Get("after")); err != nil {
		return q, err
	}
	if values.Has("wait") {
		q.Wait, err = time.ParseDuration(values.Get("wait"))
		if err != nil || q.Wait < 0 || q.Wait > maxWait {
			return q, fmt.Errorf("%w: wait must be a duration of at most %v, not %q", api.ErrBadRequest, maxWait, values.Get("wait"))
		}
	}
	return q, limitParam(values, &q.Limit)
}

// matchesEvent reports whether e passes the filters of q.
func matchesEvent(q api.EventQuery, e api.Event) bool {
	ofKind := func(kind string) bool { return e.Kind == kind || strings.HasPrefix(e.Kind, kind+".") }
	return (len(q.Kinds) == 0 || slices.ContainsFunc(q.Kinds, ofKind)) &&
		(q.Log == "" || e.Log == q.Log || strings.HasPrefix(e.Log, q.Log+"@")) &&
		(q.Region == "" || e.Region == q.Region)
}
