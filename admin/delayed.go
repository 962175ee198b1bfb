package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"geomq/geo"
)

// Waiting summarizes a log's pending delayed and transactional messages.
type Waiting struct {
	Messages int `json:"messages"`
	// LateSeconds is how long the first of them is overdue, or 0.
	LateSeconds float64 `json:"late_seconds"`
	// Problem is why a due message cannot be delivered.
	Problem string `json:"problem,omitempty"`
	// UnconfirmedDrops counts the requests that were answered with 504 because a region did not confirm a drop, since
	// this node began to lead the log.
	UnconfirmedDrops int `json:"unconfirmed_drops,omitempty"`
}

// DelayedMessage is a pending delayed or transactional message.
type DelayedMessage struct {
	// Log is the stream that stores it, such as "SHOP-LATER@us-east".
	Log     string     `json:"log"`
	Offset  geo.Offset `json:"offset"`
	Subject string     `json:"subject"`
	ID      string     `json:"id,omitempty"`
	// Due is the delivery time or, for an uncommitted transaction, the time of the next check-back with Producer. Asked
	// counts the check-backs so far.
	Due      time.Time `json:"due"`
	Producer string    `json:"producer,omitempty"`
	Asked    int       `json:"asked,omitempty"`
}

// DelayedList is the result of [Client.Delayed].
type DelayedList struct {
	// Waiting is the total count. Messages lists those that are due first.
	Waiting  int              `json:"waiting"`
	Messages []DelayedMessage `json:"messages"`
	// Outcome is the fate of a single requested message: sent, dropped or lapsed. It is empty if the message is pending
	// or no longer remembered.
	Outcome string `json:"outcome,omitempty"`
}

// DropDelayedRequest cancels a pending message.
type DropDelayedRequest struct {
	// Log is the stream that stores it.
	Log    string     `json:"log"`
	Offset geo.Offset `json:"offset"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (DropDelayedRequest) Verb() string { return "later drop" }

// Dry implements Operation.
func (o DropDelayedRequest) Dry() bool { return o.DryRun }

// In implements Operation. Any region can run the operation.
func (o DropDelayedRequest) In() (geo.Region, error) {
	_, err := originOf(o.Log)
	if err == nil && o.Offset == 0 {
		err = fmt.Errorf("%w: specify the offset of the pending message", ErrBadRequest)
	}
	return "", err
}

// DelayedService is an optional Backend interface for delayed and transactional messages.
type DelayedService interface {
	// Later lists pending messages by due time. name is a log (in all regions), a stream, a single message such as
	// SHOP-LATER@us-east/17, or empty for all logs.
	Later(ctx context.Context, name string, limit int) (DelayedList, error)
	DropLater(ctx context.Context, op DropDelayedRequest, report Report) (Outcome, error)
}

var errNoDelayed = fmt.Errorf("%w: this node does not handle delayed messages", ErrNotReady)

func (s *Server) serveDelayed(w http.ResponseWriter, r *http.Request) {
	service, ok := s.cfg.Backend.(DelayedService)
	if !ok {
		fail(w, errNoDelayed)
		return
	}
	limit := pageSize
	err := limitParam(r.URL.Query(), &limit)
	var list DelayedList
	if name, team := r.URL.Query().Get("log"), visibleTo(r); err == nil && team == nil {
		list, err = service.Later(r.Context(), name, limit)
	} else if err == nil { // the team's messages among those that are due first
		list, err = service.Later(r.Context(), name, maxPage)
		list.Messages = slices.DeleteFunc(list.Messages, func(m DelayedMessage) bool { return !team.subject(m.Subject) })
		list.Waiting, list.Messages = len(list.Messages), list.Messages[:min(limit, len(list.Messages))]
		if stream, _, _ := strings.Cut(name, "/"); !team.derived(stream) {
			list.Outcome = ""
		}
	}
	if errors.Is(err, ErrElsewhere) {
		s.forward(w, r, s.region(), nil, err)
		return
	}
	if err != nil {
		fail(w, err)
		return
	}
	list.Messages = append([]DelayedMessage{}, list.Messages...)
	writeJSON(w, http.StatusOK, list)
}

// Delayed lists up to limit pending messages. See DelayedService.
func (c *Client) Delayed(ctx context.Context, name string, limit int) (list DelayedList, err error) {
	err = c.read(ctx, fmt.Sprintf("%slater?log=%s&limit=%d", apiPath, url.QueryEscape(name), limit), &list)
	return list, err
}
