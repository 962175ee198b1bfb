package admin

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"geomq/geo"
)

// TraceQuery looks for a message by its Nats-Msg-Id in one CommitLog, as a region holds it.
type TraceQuery struct {
	Stream string
	ID     string
	// Range is where to look; a Last of 0 is the log's end.
	Range geo.Range
	// Since and Until bound it by when the origin stored an entry; they may be zero.
	Since, Until time.Time
}

// TracePage is what was found in one go.
type TracePage struct {
	Entries []TracedEntry `json:"entries"`
	// Read is how many entries were looked at.
	Read uint64 `json:"read"`
	// Rest is where to go on; nil where nothing is left.
	Rest *geo.Range `json:"rest,omitempty"`
}

// TracedEntry is where a message stands.
type TracedEntry struct {
	Log     string     `json:"log"` // the CommitLog's stream
	Offset  geo.Offset `json:"offset"`
	Time    time.Time  `json:"time"`
	Subject string     `json:"subject"`
	Size    uint64     `json:"size"`
	// Groups are those that work on it, as the region knows that was asked.
	Groups []TracedGroup `json:"groups"`
}

// TracedGroup is a consumer group that has to do with an entry.
type TracedGroup struct {
	Name string `json:"name"`
	// Region is the one that works on the entry's log.
	Region geo.Region  `json:"region"`
	State  TracedState `json:"state"`
}

// TracedState is how far a group is with an entry.
type TracedState string

const (
	TracedDone TracedState = "done"
	TracedOpen TracedState = "open"
	// TracedPassed entries lie before the place where the group began, or was told to go on.
	TracedPassed TracedState = "passed"
)

// Tracer is what a Backend also is where its node can look for messages.
type Tracer interface {
	// Trace answers within a few seconds, if need be with a Rest. It wraps ErrNotFound where the
	// region has no such log.
	Trace(ctx context.Context, q TraceQuery) (TracePage, error)
}

func (s *Server) serveTrace(w http.ResponseWriter, r *http.Request) {
	if s.elsewhere(w, r) {
		return
	}
	tracer, able := s.cfg.Backend.(Tracer)
	query, err := traceQuery(r.URL.Query())
	if err == nil && !able {
		err = fmt.Errorf("%w: this node can't look for messages", ErrNotReady)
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
		page.Entries[i].Groups = append([]TracedGroup{}, page.Entries[i].Groups...)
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
				return q, fmt.Errorf("%w: %s is an offset, not %q", ErrBadRequest, name, text)
			}
			*to = geo.Offset(offset)
		}
	}
	for name, to := range map[string]*time.Time{"since": &q.Since, "until": &q.Until} {
		if text := values.Get(name); text != "" {
			if *to, err = time.Parse(time.RFC3339Nano, text); err != nil {
				return q, fmt.Errorf("%w: %s is a time such as 2026-03-01T09:30:00Z, not %q", ErrBadRequest, name, text)
			}
		}
	}
	return q, nil
}

// Trace looks for a message in what region has of a log; any node may be asked.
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
