package apiserver

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"geomq/geo"
	"geomq/internal/admin/api"
)

func (s *Server) serveDelayed(w http.ResponseWriter, r *http.Request, listDelayed api.ListDelayed) error {
	limit := pageSize
	err := limitParam(r.URL.Query(), &limit)
	var list api.DelayedList
	if name, team := r.URL.Query().Get("log"), visibleTo(r); err == nil && team == nil {
		list, err = s.gatherDelayed(r, listDelayed, name, limit)
	} else if err == nil { // the team's messages among those that are due first
		list, err = s.gatherDelayed(r, listDelayed, name, maxPage)
		list.Missing = slices.DeleteFunc(list.Missing, func(stream string) bool { return !team.derived(stream) })
		list.Messages = slices.DeleteFunc(list.Messages, func(m api.DelayedMessage) bool { return !team.subject(m.Subject) })
		list.Waiting, list.Messages = len(list.Messages), list.Messages[:min(limit, len(list.Messages))]
		stream, _, _ := strings.Cut(name, "/")
		readable := team.derived(stream) || team.log(geo.LogName(stream).Base())
		if !readable {
			list.Outcome = ""
		}
		if !readable && name != "" && errors.Is(err, api.ErrNotFound) { // an unknown log must look like another team's
			err = nil
		}
	}
	if errors.Is(err, api.ErrElsewhere) {
		return s.forward(w, r, s.region(), nil, err)
	}
	// Procedures wait for an empty list, so one that is incomplete must fail.
	if err == nil && list.Waiting == 0 && len(list.Missing) > 0 && !isLocal(r) {
		err = fmt.Errorf("%w: no leader is ready to list the pending messages of %s; try again, or see geomq status", api.ErrNotReady, api.JoinNames(list.Missing))
	}
	list.Messages = append([]api.DelayedMessage{}, list.Messages...)
	return respond(w, list, err)
}

// isLocal reports whether r asks only for what this node knows, instead of what the nodes of its region know.
func isLocal(r *http.Request) bool { return api.Scope(r.URL.Query().Get("scope")) == api.ScopeLocal }

// gatherDelayed adds the pending messages of the logs that other nodes of the region lead to those of this node.
func (s *Server) gatherDelayed(r *http.Request, listDelayed api.ListDelayed, name string, limit int) (api.DelayedList, error) {
	list, err := listDelayed(r.Context(), name, limit)
	if err != nil || isLocal(r) {
		return list, err
	}
	for _, n := range s.nodesOf(s.region()) {
		s.addDelayedOf(r.Context(), n, &list, name, limit)
	}
	slices.SortStableFunc(list.Messages, func(a, b api.DelayedMessage) int { return a.Due.Compare(b.Due) })
	list.Messages = list.Messages[:min(limit, len(list.Messages))]
	return list, nil
}

// addDelayedOf asks n for each log that is missing from list, until n fails to respond.
func (s *Server) addDelayedOf(ctx context.Context, n api.Node, list *api.DelayedList, name string, limit int) {
	client, err := s.peers.client(n)
	if err != nil {
		return
	}
	for _, stream := range slices.Clone(list.Missing) {
		log, _, _ := strings.Cut(stream, "@")
		if _, origin, ofOneOrigin := strings.Cut(name, "@"); ofOneOrigin {
			log += "@" + origin
		}
		query := url.Values{"scope": {string(api.ScopeLocal)}, "log": {log}, "limit": {strconv.Itoa(limit)}}
		var part api.DelayedList
		err := client.Get(ctx, 2*s.cfg.peerTimeoutFor(0), api.Prefix+"later?"+query.Encode(), &part)
		if errors.Is(err, api.ErrNoAnswer) {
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

func (s *Server) serveDelayedBacklog(w http.ResponseWriter, r *http.Request, count api.CountDelayed) error {
	backlog, err := count(r.Context(), r.URL.Query().Get("log"))
	if errors.Is(err, api.ErrElsewhere) {
		return s.forward(w, r, s.region(), nil, err)
	}
	return respond(w, backlog, err)
}
