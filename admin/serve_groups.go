package admin

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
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
	writeJSON(w, http.StatusOK, groupList{visibleTo(r).groups(groups)})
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
