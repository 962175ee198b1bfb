package api

import (
	"context"

	"geomq/geo/users"
)

type teamKey struct{}

// TeamOf returns the team to which the request with this context is limited, or nil. A group may consume the logs of
// several teams, so a handler must leave out those on which the team may not use it.
func TeamOf(ctx context.Context) *users.Team {
	team, _ := ctx.Value(teamKey{}).(*users.Team)
	return team
}

// WithTeam returns a context in which TeamOf returns team.
func WithTeam(ctx context.Context, team *users.Team) context.Context {
	return context.WithValue(ctx, teamKey{}, team)
}
