package apiserver

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/geo/users"
	"geomq/internal/admin/api"
)

// teamHeader marks a forwarded request, and a response, that is limited to the caller's team. A forwarding node relays no other response to a team's
// user, because a node with another users file might show everything.
const teamHeader = "Geomq-Team"

// admitsTeam reports whether a caller without the role view may make a request.
func (s *Server) admitsTeam(r *http.Request, a caller) bool {
	if s.teamRoutes == nil || a.team == nil {
		return false
	}
	_, pattern := s.teamRoutes.Handler(r)
	return pattern != ""
}

// visible is the team to which a caller is limited. It is nil for a caller who may see everything.
type visible users.Team

func visibleTo(r *http.Request) *visible {
	if a := callerOf(r.Context()); !a.role.Covers(users.View) {
		return (*visible)(a.team)
	}
	return nil
}

// limit returns a context that is limited to the team.
func (v *visible) limit(ctx context.Context) context.Context { return api.WithTeam(ctx, v.team()) }

func (v *visible) team() *users.Team { return (*users.Team)(v) }

func (v *visible) log(name geo.LogName) bool { return v.team().Reads(name) }

func (v *visible) stream(name string) bool {
	if v == nil {
		return true
	}
	id, err := geo.ParseCommitLog(name)
	return err == nil && v.log(id.Log)
}

// entry is like stream, and also includes the team's own pending messages and dead letters.
func (v *visible) entry(stream, subject string) bool {
	if to, pending := schedule.Subject(subject); pending && v.subject(to) && v.derived(stream) {
		return true
	}
	id, _ := geo.ParseCommitLog(stream)
	tokens := strings.SplitN(subject, ".", 4) // dead-letters.LOG.GROUP.SUBJECT
	if len(tokens) == 4 && id.Log == geo.LogName(tokens[1]).DeadLetterLog() && v.group(tokens[2], stream) {
		return true
	}
	return v.stream(stream)
}

// derived is like stream, and also includes the dead-letter and delayed-message logs of readable logs. These hold the
// messages of all teams.
func (v *visible) derived(stream string) bool {
	id, _ := geo.ParseCommitLog(stream)
	return v.log(id.Log) || v.log(id.Log.Base())
}

// group reports whether the team may use the part of a group that is on a stream.
func (v *visible) group(name, stream string) bool {
	id, _ := geo.ParseCommitLog(stream) // no team reads the log of an invalid name
	return v.team().UsesGroup(name, id.Log)
}

func (v *visible) subject(subject string) bool { return v.team().Publishes(subject) }

func (v *visible) checkStream(name string) error {
	if !v.stream(name) {
		return fmt.Errorf("%w: team %s may not read %s; add the log to the team's read in the users file", api.ErrForbidden, v.Name, name)
	}
	return nil
}

// checkGroup refuses a group that the team does not list. Listing it is not enough to use it: see group and api.TeamOf.
func (v *visible) checkGroup(name string) error {
	if v != nil && !slices.Contains(v.Groups, name) {
		return fmt.Errorf("%w: group %s does not belong to team %s; add it to the team's groups in the users file", api.ErrForbidden, name, v.Name)
	}
	return nil
}

// checkGroupChange applies to operations that make a group skip or lose messages.
func (v *visible) checkGroupChange(name string) error {
	if err := v.checkGroup(name); err != nil || v.CreateGroups {
		return err
	}
	return fmt.Errorf("%w: team %s may consume group %s, but not change it; set create_groups: true for the team in the users file, or ask an operator",
		api.ErrForbidden, v.Name, name)
}

// status returns the parts of a status that the routes logs, regions and catalog show.
func (v *visible) status(st api.Status) api.Status {
	if v == nil {
		return st
	}
	shown := api.Status{API: st.API, At: st.At, Region: st.Region, Node: st.Node, Scope: st.Scope, Regions: st.Regions, Logs: []api.Log{}}
	if len(st.Problems) > 0 { // their texts may name the logs of other teams
		shown.Problems = []string{"a node is unreachable or not ready, so some logs may not be shown; try again, or ask an operator"}
	}
	hidden := func(l api.Log) bool { return !v.log(l.Log) }
	shown.Logs = slices.DeleteFunc(append(shown.Logs, st.Logs...), hidden)
	shown.Retired = slices.DeleteFunc(slices.Clone(st.Retired), hidden)
	for _, b := range st.Buckets {
		if v.stream(b.Log) {
			shown.Buckets = append(shown.Buckets, b)
		}
	}
	return shown
}

func (v *visible) groups(all []api.Group) []api.Group {
	shown := []api.Group{}
	for _, g := range all {
		g.Parts = slices.DeleteFunc(slices.Clone(g.Parts), func(p api.GroupPart) bool { return !v.group(g.Name, p.Log) })
		if v == nil || len(g.Parts) > 0 {
			shown = append(shown, g)
		}
	}
	return shown
}

// teamRule says which requests of an operation a team may run.
type teamRule[O api.Operation] struct {
	// offered reports whether the team's rights allow any request. It only decides whether the console shows the operation.
	offered func(*visible) bool
	// check returns an error unless the team may run a request.
	check func(*visible, context.Context, O) error
}

func forTeams[O api.Operation](offered func(*visible) bool, check func(*visible, context.Context, O) error) *teamRule[O] {
	return &teamRule[O]{offered: offered, check: check}
}

func (v *visible) hasGroups() bool     { return len(v.Groups) > 0 }
func (v *visible) changesGroups() bool { return v.CreateGroups }
func (v *visible) hasTopics() bool     { return len(v.Publish) > 0 }

func (v *visible) checkRetryDead(_ context.Context, op api.RetryDeadRequest) error {
	return v.checkGroup(op.Name)
}

func (v *visible) checkReset(_ context.Context, op api.ResetGroupRequest) error {
	return v.checkGroupChange(op.Name)
}

func (v *visible) checkPublish(_ context.Context, op api.PublishRequest) error {
	if !v.subject(op.Subject) {
		return fmt.Errorf("%w: team %s may not publish to %s; add the topic to the team's publish in the users file", api.ErrForbidden, v.Name, op.Subject)
	}
	return nil
}

func (v *visible) checkDropDead(_ context.Context, op api.DropDeadRequest) error {
	if err := v.checkGroupChange(op.Name); err != nil {
		return err
	}
	if !v.group(op.Name, op.Log) {
		return fmt.Errorf("%w: %s holds the dead letters of a log that team %s may not read; see geomq group dead-letters ls %s",
			api.ErrForbidden, op.Log, v.Name, op.Name)
	}
	return nil
}

func checkDropDelayed(listDelayed api.ListDelayed) func(*visible, context.Context, api.DropDelayedRequest) error {
	return func(v *visible, ctx context.Context, op api.DropDelayedRequest) error {
		position := fmt.Sprintf("%s/%d", op.Log, op.Offset)
		list, err := listDelayed(ctx, position, 1)
		if err != nil {
			return err
		}
		if len(list.Messages) == 0 || !v.subject(list.Messages[0].Subject) {
			return fmt.Errorf("%w: team %s has no pending message at %s; see geomq delayed ls", api.ErrForbidden, v.Name, position)
		}
		return nil
	}
}
