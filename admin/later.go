package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"geomq/geo"
)

// Waiting is how much waits in a log for later.
type Waiting struct {
	Messages int `json:"messages"`
	// LateSeconds is for how long the first of them should have come; 0: none is late.
	LateSeconds float64 `json:"late_seconds"`
	// Problem says why something that is due can't be sent.
	Problem string `json:"problem,omitempty"`
	// UnconfirmedDrops counts the requests that were answered with 504 because a region did not confirm a drop, since
	// this node began to lead the log.
	UnconfirmedDrops int `json:"unconfirmed_drops,omitempty"`
}

// LaterMessage is one that waits.
type LaterMessage struct {
	// Log is the stream in which it waits, e.g. "SHOP-LATER@us-east".
	Log     string     `json:"log"`
	Offset  geo.Offset `json:"offset"`
	Subject string     `json:"subject"`
	ID      string     `json:"id,omitempty"`
	// Due is when it comes; of one that waits for its Producer's commit, when that one is asked next. It was Asked
	// so often.
	Due      time.Time `json:"due"`
	Producer string    `json:"producer,omitempty"`
	Asked    int       `json:"asked,omitempty"`
}

// LaterList is what Later answers.
type LaterList struct {
	// Waiting counts all that there are, Messages are those that are due first.
	Waiting  int            `json:"waiting"`
	Messages []LaterMessage `json:"messages"`
	// Outcome is what has become of the one message that was asked for: sent, dropped or lapsed. It is empty while
	// that waits, and where it was too long ago.
	Outcome string `json:"outcome,omitempty"`
}

// DropLaterOrder has a message that waits never come.
type DropLaterOrder struct {
	// Log is the stream in which it waits.
	Log    string     `json:"log"`
	Offset geo.Offset `json:"offset"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// Verb implements Order.
func (DropLaterOrder) Verb() string { return "later drop" }

// Dry implements Order.
func (o DropLaterOrder) Dry() bool { return o.DryRun }

// In implements Order: any region can do it.
func (o DropLaterOrder) In() (geo.Region, error) {
	_, err := originOf(o.Log)
	if err == nil && o.Offset == 0 {
		err = fmt.Errorf("%w: say at which offset the message waits", ErrBadRequest)
	}
	return "", err
}

// LaterKeeper is what a Backend also is whose node has messages wait.
type LaterKeeper interface {
	// Later lists what waits in a log's name for all regions, or in one stream, what is due first standing first; in all
	// logs where name is empty. A name such as SHOP-LATER@us-east/17 asks for that message alone.
	Later(ctx context.Context, name string, limit int) (LaterList, error)
	DropLater(ctx context.Context, order DropLaterOrder, report Report) (Outcome, error)
}

var errNoLater = fmt.Errorf("%w: this node has no messages wait", ErrNotReady)

func (s *Server) serveLater(w http.ResponseWriter, r *http.Request) {
	keeper, ok := s.cfg.Backend.(LaterKeeper)
	if !ok {
		fail(w, errNoLater)
		return
	}
	limit := pageSize
	err := limitParam(r.URL.Query(), &limit)
	var list LaterList
	if err == nil {
		list, err = keeper.Later(r.Context(), r.URL.Query().Get("log"), limit)
	}
	if errors.Is(err, ErrElsewhere) {
		s.passOn(w, r, s.region(), nil, err)
		return
	}
	if err != nil {
		fail(w, err)
		return
	}
	list.Messages = append([]LaterMessage{}, list.Messages...)
	writeJSON(w, http.StatusOK, list)
}

// Later lists messages that wait, at most limit: see LaterKeeper.
func (c *Client) Later(ctx context.Context, name string, limit int) (list LaterList, err error) {
	err = c.read(ctx, fmt.Sprintf("%slater?log=%s&limit=%d", apiPath, url.QueryEscape(name), limit), &list)
	return list, err
}
