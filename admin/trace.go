package admin

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"geomq/geo"
)

// TraceQuery searches a region's copy of a CommitLog for a Nats-Msg-Id.
type TraceQuery struct {
	Stream string
	ID     string
	// Range limits the search. A Last of 0 means the end of the log.
	Range geo.Range
	// Since and Until, if set, limit the search by the origin's timestamp.
	Since, Until time.Time
}

// TracePage is the result of one search request.
type TracePage struct {
	Entries []TracedEntry `json:"entries"`
	// Read is the number of entries scanned.
	Read uint64 `json:"read"`
	// Rest is the range left to search, or nil.
	Rest *geo.Range `json:"rest,omitempty"`
}

// TracedEntry is the position of a matching message.
type TracedEntry struct {
	Log     string     `json:"log"` // the CommitLog's stream
	Offset  geo.Offset `json:"offset"`
	Time    time.Time  `json:"time"`
	Subject string     `json:"subject"`
	Size    uint64     `json:"size"`
	// Groups lists the groups that consume it, as known to the queried region.
	Groups []TracedGroup `json:"groups"`
}

// TracedGroup is a consumer group's state for one entry.
type TracedGroup struct {
	Name string `json:"name"`
	// Region is the assigned region for the entry's log.
	Region geo.Region  `json:"region"`
	State  TracedState `json:"state"`
	// DeadLettered means that the group is done with the entry because it gave up, and still has the dead letter.
	DeadLettered bool `json:"dead_lettered,omitempty"`
}

// TracedState describes whether a group has processed an entry.
type TracedState string

const (
	TracedDone TracedState = "done"
	TracedOpen TracedState = "open"
	// TracedPassed means that the entry precedes the group's start or reset position.
	TracedPassed TracedState = "passed"
)

// Tracer is an optional Backend interface for finding messages.
type Tracer interface {
	// Trace returns within a few seconds, with a Rest if necessary. It wraps ErrNotFound if the region has no such log.
	Trace(ctx context.Context, q TraceQuery) (TracePage, error)
}

func (s *Server) serveTrace(w http.ResponseWriter, r *http.Request) {
	if s.elsewhere(w, r) {
		return
	}
	tracer, able := s.cfg.Backend.(Tracer)
	query, err := traceQuery(r.URL.Query())
	team := visibleTo(r)
	if err = firstError(err, team.checkStream(query.Stream)); err == nil && !able {
		err = fmt.Errorf("%w: this node cannot search for messages", ErrNotReady)
	}
	var page TracePage
	if err == nil {
		page, err = tracer.Trace(r.Context(), query)
	}
	if err != nil {
		fail(w, err)
		return
	}
	page.Entries = append([]TracedEntry{}, page.Entries...)
	for i := range page.Entries {
		page.Entries[i].Groups = slices.DeleteFunc(append([]TracedGroup{}, page.Entries[i].Groups...), func(g TracedGroup) bool { return !team.group(g.Name, query.Stream) })
	}
	writeJSON(w, http.StatusOK, page)
}

func traceQuery(values url.Values) (q TraceQuery, err error) {
	q.Stream, q.ID = values.Get("stream"), values.Get("id")
	if q.Stream == "" || q.ID == "" {
		return q, fmt.Errorf("%w: name a log and a message, e.g. ?stream=ORDERS@us-east&id=42", ErrBadRequest)
	}
	for name, to := range map[string]*geo.Offset{"first": &q.Range.First, "last": &q.Range.Last} {
		if text := values.Get(name); text != "" {
			offset, err := strconv.ParseUint(text, 10, 64)
			if err != nil {
				return q, fmt.Errorf("%w: %s must be an offset, not %q", ErrBadRequest, name, text)
			}
			*to = geo.Offset(offset)
		}
	}
	for name, to := range map[string]*time.Time{"since": &q.Since, "until": &q.Until} {
		if text := values.Get(name); text != "" {
			if *to, err = time.Parse(time.RFC3339Nano, text); err != nil {
				return q, fmt.Errorf("%w: %s must be a time such as 2026-03-01T09:30:00Z, not %q", ErrBadRequest, name, text)
			}
		}
	}
	return q, nil
}

// Trace searches region's copy of a log for a message, through any node.
func (c *Client) Trace(ctx context.Context, region geo.Region, q TraceQuery) (TracePage, error) {
	values := url.Values{"region": {string(region)}, "stream": {q.Stream}, "id": {q.ID}}
	for name, offset := range map[string]geo.Offset{"first": q.Range.First, "last": q.Range.Last} {
		if offset > 0 {
			values.Set(name, strconv.FormatUint(uint64(offset), 10))
		}
	}
	for name, at := range map[string]time.Time{"since": q.Since, "until": q.Until} {
		if !at.IsZero() {
			values.Set(name, at.Format(time.RFC3339Nano))
		}
	}
	var page TracePage
	err := c.read(ctx, apiPath+"trace?"+values.Encode(), &page)
	return page, err
}
