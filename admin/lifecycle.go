package admin

import (
	"context"
	"errors"
	"net/http"
	"net/url"
)

// LaterBacklog counts the undelivered messages in one region's log of delayed messages.
type LaterBacklog struct {
	// DueSoon are delayed messages that are due within 30 s and not stuck; Delayed are all others.
	DueSoon int `json:"due_soon"`
	Delayed int `json:"delayed"`
	// Transactions are neither committed nor rolled back. OldestTransaction is the offset of the first.
	Transactions      int    `json:"transactions"`
	OldestTransaction uint64 `json:"oldest_transaction,omitempty"`
	// Through is the offset up to which messages were counted.
	Through uint64 `json:"through"`
}

// BacklogCounter is implemented by a Backend that delivers delayed messages.
type BacklogCounter interface {
	// LaterBacklog counts everything that the local copy of a stream, such as SHOP-LATER@us-east, holds at the time of
	// the call. The error wraps ErrElsewhere if another node leads the log, and ErrNotReady if it is still being read.
	LaterBacklog(ctx context.Context, stream string) (LaterBacklog, error)
}

func (s *Server) serveDelayedBacklog(w http.ResponseWriter, r *http.Request) {
	counter, ok := s.cfg.Backend.(BacklogCounter)
	if !ok {
		fail(w, errNoDelayed)
		return
	}
	switch backlog, err := counter.LaterBacklog(r.Context(), r.URL.Query().Get("log")); {
	case errors.Is(err, ErrElsewhere):
		s.forward(w, r, s.region(), nil, err)
	case err != nil:
		fail(w, err)
	default:
		writeJSON(w, http.StatusOK, backlog)
	}
}

// LaterBacklog implements BacklogCounter.
func (c *Client) LaterBacklog(ctx context.Context, stream string) (backlog LaterBacklog, err error) {
	err = c.read(ctx, apiPath+"later/backlog?log="+url.QueryEscape(stream), &backlog)
	return backlog, err
}
