package apiserver

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net/http"
	"slices"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
)

func (s *Server) serveGroups(w http.ResponseWriter, r *http.Request, list api.ListGroups) error {
	groups, err := list(r.Context())
	if err != nil {
		return err
	}
	if !isLocal(r) && len(groups) > 0 {
		s.addLeaderReports(r.Context(), groups)
	}
	return respond(w, api.GroupList{Groups: visibleTo(r).groups(groups)}, nil)
}

// addLeaderReports completes groups with the fields that only the leader of a part's log knows. A node that does not
// respond loses its leaderships, and its reports with them.
func (s *Server) addLeaderReports(ctx context.Context, groups []api.Group) {
	type partID struct {
		group, log string
		region     geo.Region
	}
	parts := map[partID]*api.GroupPart{}
	for _, g := range groups {
		for i := range g.Parts {
			part := &g.Parts[i]
			parts[partID{g.Name, part.Log, part.Region}] = part
		}
	}
	leaseLeft, electsMaster := s.cfg.Backend.Lease()
	isSlave := electsMaster && leaseLeft == 0
	members := map[*api.GroupPart][]geo.Region{}
	others := slices.DeleteFunc(s.nodesOf(s.region()), func(n api.Node) bool { return !n.Answering })
	for _, g := range slices.Concat(queryAll(ctx, s.cfg.peerTimeoutFor(0), others, s.queryGroups)...) {
		for _, reported := range g.Parts {
			if part := parts[partID{g.Name, reported.Log, reported.Region}]; part != nil {
				part.Problem = cmp.Or(part.Problem, reported.Problem)
				part.WaitsFor = cmp.Or(part.WaitsFor, reported.WaitsFor)
				members[part] = append(members[part], reported.Members...)
			}
		}
	}
	if isSlave { // other regions report their members only to the master
		for part, regions := range members {
			slices.Sort(regions)
			part.Members = append([]geo.Region{}, slices.Compact(regions)...)
		}
	}
}

// queryGroups returns the groups as n knows them, or nil if it does not respond.
func (s *Server) queryGroups(ctx context.Context, n api.Node) []api.Group {
	client, err := s.peers.client(n)
	if err != nil {
		return nil
	}
	var list api.GroupList
	if err := client.Get(ctx, apiclient.RequestTimeout, api.Prefix+"groups?scope="+string(api.ScopeLocal), &list); err != nil {
		return nil
	}
	return list.Groups
}

func serveDeadLetters(w http.ResponseWriter, r *http.Request, list api.ListDeadLetters) error {
	team, name := visibleTo(r), r.PathValue("name")
	limit := pageSize
	filter := api.LetterFilter(r.URL.Query().Get("subject"))
	if err := cmp.Or(team.checkGroup(name), limitParam(r.URL.Query(), &limit), filter.Check()); err != nil {
		return err
	}
	searched := limit
	if filter != "" { // the limit applies to the matching letters
		searched = math.MaxInt
	}
	letters, err := list(team.limit(r.Context()), name, searched)
	letters = slices.DeleteFunc(letters, func(l api.DeadLetter) bool { return !team.group(name, l.Log) || !filter.Matches(l) })
	letters = letters[max(0, len(letters)-limit):]
	return respond(w, api.DeadLetterList{Letters: append([]api.DeadLetter{}, letters...)}, err)
}

func (s *Server) serveDurables(w http.ResponseWriter, r *http.Request, list api.ListDurables) error {
	q := api.DurableQuery{Name: r.PathValue("name"), Team: r.URL.Query().Get("team"), Log: geo.LogName(r.URL.Query().Get("log"))}
	if _, err := (api.AdoptGroupRequest{Name: q.Name, Team: q.Team}).In(); err != nil {
		return err
	}
	found, err := list(r.Context(), q)
	if errors.Is(err, api.ErrElsewhere) {
		return s.forward(w, r, s.region(), nil, err)
	}
	return respond(w, api.DurableList{Durables: append([]api.Durable{}, found...)}, err)
}

// serveMembers lists the members of a group. Teams may list the same group name, so a team sees only its own clients.
func (s *Server) serveMembers(w http.ResponseWriter, r *http.Request, list api.ListMembers) error {
	team, name := visibleTo(r), r.PathValue("name")
	if err := team.checkGroup(name); err != nil {
		return err
	}
	if s.elsewhere(w, r) {
		return nil
	}
	all, err := list(name)
	all = slices.DeleteFunc(append([]api.Member{}, all...), func(m api.Member) bool { return team != nil && m.Team != team.Name })
	return respond(w, map[string]any{"members": all[:min(len(all), maxPage)], "total": len(all)}, err)
}
