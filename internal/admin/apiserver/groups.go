package apiserver

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
)

func (s *Server) serveGroups(w http.ResponseWriter, r *http.Request) {
	service, err := backendAs[api.GroupService](s.cfg.Backend)
	if err != nil {
		fail(w, err)
		return
	}
	groups, err := service.Groups(r.Context())
	if err != nil {
		fail(w, err)
		return
	}
	if !isLocal(r) && len(groups) > 0 {
		s.addLeaderReports(r.Context(), groups)
	}
	api.WriteJSON(w, http.StatusOK, api.GroupList{Groups: visibleTo(r).groups(groups)})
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
	if err := apiclient.Get(ctx, client, apiclient.RequestTimeout, api.Prefix+"groups?scope="+string(api.ScopeLocal), &list); err != nil {
		return nil
	}
	return list.Groups
}

func (s *Server) serveDeadLetters(w http.ResponseWriter, r *http.Request) {
	service, err := backendAs[api.GroupService](s.cfg.Backend)
	if err != nil {
		fail(w, err)
		return
	}
	limit, team := pageSize, visibleTo(r)
	err = cmp.Or(team.checkGroup(r.PathValue("name")), limitParam(r.URL.Query(), &limit))
	var letters []api.DeadLetter
	if err == nil {
		letters, err = service.DeadLetters(team.limit(r.Context()), r.PathValue("name"), limit)
	}
	if err != nil {
		fail(w, err)
		return
	}
	letters = slices.DeleteFunc(letters, func(l api.DeadLetter) bool { return !team.group(r.PathValue("name"), l.Log) })
	api.WriteJSON(w, http.StatusOK, api.DeadLetterList{Letters: append([]api.DeadLetter{}, letters...)})
}

func (s *Server) serveDurables(w http.ResponseWriter, r *http.Request) {
	adopter, err := backendAs[api.GroupAdopter](s.cfg.Backend)
	if err != nil {
		fail(w, err)
		return
	}
	q := api.DurableQuery{Name: r.PathValue("name"), Team: r.URL.Query().Get("team"), Log: geo.LogName(r.URL.Query().Get("log"))}
	if _, err := (api.AdoptGroupRequest{Name: q.Name, Team: q.Team}).In(); err != nil {
		fail(w, err)
		return
	}
	switch found, err := adopter.Durables(r.Context(), q); {
	case errors.Is(err, api.ErrElsewhere):
		s.forward(w, r, s.region(), nil, err)
	case err != nil:
		fail(w, err)
	default:
		api.WriteJSON(w, http.StatusOK, api.DurableList{Durables: append([]api.Durable{}, found...)})
	}
}

// serveMembers lists the members of a group. Teams may list the same group name, so a team sees only its own clients.
func (s *Server) serveMembers(w http.ResponseWriter, r *http.Request) {
	team, name := visibleTo(r), r.PathValue("name")
	if err := team.checkGroup(name); err != nil {
		fail(w, err)
		return
	}
	if s.elsewhere(w, r) {
		return
	}
	lister, err := backendAs[api.MemberLister](s.cfg.Backend)
	if err != nil {
		fail(w, err)
		return
	}
	all, err := lister.Members(name)
	if err != nil {
		fail(w, err)
		return
	}
	all = slices.DeleteFunc(append([]api.Member{}, all...), func(m api.Member) bool { return team != nil && m.Team != team.Name })
	api.WriteJSON(w, http.StatusOK, map[string]any{"members": all[:min(len(all), maxPage)], "total": len(all)})
}
