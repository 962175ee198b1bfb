package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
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
	// Missing lists the region's logs of pending messages that no node could list, such as "SHOP-LATER@us-east". Waiting
	// and Messages exclude the messages that all regions hold for the same destination.
	Missing []string `json:"missing,omitempty"`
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
	// SHOP-LATER@us-east/17, or empty for all logs. The logs that this node does not lead are in Missing. For a single
	// message of such a log, the error wraps ErrElsewhere.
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
		list, err = s.gatherDelayed(r, service, name, limit)
	} else if err == nil { // the team's messages among those that are due first
		list, err = s.gatherDelayed(r, service, name, maxPage)
		list.Missing = slices.DeleteFunc(list.Missing, func(stream string) bool { return !team.derived(stream) })
		list.Messages = slices.DeleteFunc(list.Messages, func(m DelayedMessage) bool { return !team.subject(m.Subject) })
		list.Waiting, list.Messages = len(list.Messages), list.Messages[:min(limit, len(list.Messages))]
		stream, _, _ := strings.Cut(name, "/")
		readable := team.derived(stream) || team.log(geo.LogName(stream).Base())
		if !readable {
			list.Outcome = ""
		}
		if !readable && name != "" && errors.Is(err, ErrNotFound) { // an unknown log must look like another team's
			err = nil
		}
	}
	if errors.Is(err, ErrElsewhere) {
		s.forward(w, r, s.region(), nil, err)
		return
	}
	// Procedures wait for an empty list, and older clients ignore Missing.
	if err == nil && list.Waiting == 0 && len(list.Missing) > 0 && !isLocal(r) {
		err = fmt.Errorf("%w: no leader is ready to list the pending messages of %s; try again, or see geomq status", ErrNotReady, joinNames(list.Missing))
	}
	if err != nil {
		fail(w, err)
		return
	}
	list.Messages = append([]DelayedMessage{}, list.Messages...)
	writeJSON(w, http.StatusOK, list)
}

// isLocal reports whether r asks only for what this node knows, instead of what the nodes of its region know.
func isLocal(r *http.Request) bool { return Scope(r.URL.Query().Get("scope")) == ScopeLocal }

// gatherDelayed adds the pending messages of the logs that other nodes of the region lead to those of this node.
func (s *Server) gatherDelayed(r *http.Request, service DelayedService, name string, limit int) (DelayedList, error) {
	list, err := service.Later(r.Context(), name, limit)
	if err != nil || isLocal(r) {
		return list, err
	}
	for _, n := range s.nodesOf(s.region()) {
		s.addDelayedOf(r.Context(), n, &list, name, limit)
	}
	slices.SortStableFunc(list.Messages, func(a, b DelayedMessage) int { return a.Due.Compare(b.Due) })
	list.Messages = list.Messages[:min(limit, len(list.Messages))]
	return list, nil
}

// addDelayedOf asks n for each log that is missing from list, until n fails to respond. It asks for one log at a time,
// because a node of an earlier release does not report which logs its list lacks.
func (s *Server) addDelayedOf(ctx context.Context, n Node, list *DelayedList, name string, limit int) {
	client, err := newClient(n.Admin, s.peers.of(n.Region))
	if err != nil {
		return
	}
	for _, stream := range slices.Clone(list.Missing) {
		log, _, _ := strings.Cut(stream, "@")
		if _, origin, ofOneOrigin := strings.Cut(name, "@"); ofOneOrigin {
			log += "@" + origin
		}
		query := url.Values{"scope": {string(ScopeLocal)}, "log": {log}, "limit": {strconv.Itoa(limit)}}
		var part DelayedList
		err := client.readWithin(ctx, 2*s.cfg.PeerTimeout, apiPath+"later?"+query.Encode(), &part)
		if errors.Is(err, ErrNoAnswer) {
			return
		}
		if err != nil || len(part.Missing) > 0 {
			continue
		}
		list.Waiting += part.Waiting
		list.Messages = append(list.Messages, part.Messages...)
		list.Missing = slices.DeleteFunc(list.Missing, func(other string) bool { return other == stream })
	}
}

// Delayed lists up to limit pending messages. See DelayedService.
func (c *Client) Delayed(ctx context.Context, name string, limit int) (list DelayedList, err error) {
	err = c.read(ctx, fmt.Sprintf("%slater?log=%s&limit=%d", apiPath, url.QueryEscape(name), limit), &list)
	return list, err
}
