package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"geomq/geo"
)

func (s *Server) serveGroups(w http.ResponseWriter, r *http.Request) {
	service, ok := s.cfg.Backend.(GroupService)
	if !ok {
		fail(w, errNoGroups)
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
	writeJSON(w, http.StatusOK, groupList{visibleTo(r).groups(groups)})
}

// addLeaderReports completes groups with the fields that only the leader of a part's log knows. A node that does not
// respond loses its leaderships, and its reports with them.
func (s *Server) addLeaderReports(ctx context.Context, groups []Group) {
	type partID struct {
		group, log string
		region     geo.Region
	}
	parts := map[partID]*GroupPart{}
	for _, g := range groups {
		for i := range g.Parts {
			part := &g.Parts[i]
			parts[partID{g.Name, part.Log, part.Region}] = part
		}
	}
	others := slices.DeleteFunc(s.nodesOf(s.region()), func(n Node) bool { return !n.Answering })
	for _, g := range slices.Concat(queryAll(ctx, s.cfg.PeerTimeout, others, s.queryGroups)...) {
		for _, reported := range g.Parts {
			if part := parts[partID{g.Name, reported.Log, reported.Region}]; part != nil {
				part.Problem = cmp.Or(part.Problem, reported.Problem)
				part.WaitsFor = cmp.Or(part.WaitsFor, reported.WaitsFor)
			}
		}
	}
}

// queryGroups returns the groups as n knows them, or nil if it does not respond.
func (s *Server) queryGroups(ctx context.Context, n Node) []Group {
	client, err := newClient(n.Admin, s.peers.of(n.Region))
	if err != nil {
		return nil
	}
	var list groupList
	if err := client.read(ctx, apiPath+"groups?scope="+string(ScopeLocal), &list); err != nil {
		return nil
	}
	return list.Groups
}

type groupList struct {
	Groups []Group `json:"groups"`
}

// Groups lists the consumer groups known to the node's region.
func (c *Client) Groups(ctx context.Context) ([]Group, error) {
	var list groupList
	err := c.read(ctx, apiPath+"groups", &list)
	return list.Groups, err
}

func (s *Server) serveDeadLetters(w http.ResponseWriter, r *http.Request) {
	service, ok := s.cfg.Backend.(GroupService)
	if !ok {
		fail(w, errNoGroups)
		return
	}
	limit, team := pageSize, visibleTo(r)
	err := firstError(team.checkGroup(r.PathValue("name")), limitParam(r.URL.Query(), &limit))
	var letters []DeadLetter
	if err == nil {
		letters, err = service.DeadLetters(team.limit(r.Context()), r.PathValue("name"), limit)
	}
	if err != nil {
		fail(w, err)
		return
	}
	letters = slices.DeleteFunc(letters, func(l DeadLetter) bool { return !team.group(r.PathValue("name"), l.Log) })
	writeJSON(w, http.StatusOK, deadLetterList{append([]DeadLetter{}, letters...)})
}

type deadLetterList struct {
	Letters []DeadLetter `json:"dead_letters"`
}

// DeadLetters lists up to limit of a group's newest dead letters from the node's region.
func (c *Client) DeadLetters(ctx context.Context, name string, limit int) ([]DeadLetter, error) {
	var list deadLetterList
	err := c.read(ctx, fmt.Sprintf("%sgroups/%s/dead-letters?limit=%d", apiPath, url.PathEscape(name), limit), &list)
	return list.Letters, err
}
