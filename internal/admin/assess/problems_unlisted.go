package assess

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/internal/admin/api"
)

const (
	// maxNamedClients limits the clients that a message lists.
	maxNamedClients = 5
	// refusedWindow is how long rejected clients are reported. A legitimate client keeps retrying.
	refusedWindow = 10 * time.Minute
)

// unlistedProblems reports the clients that are rejected, or would be with unlisted: refuse.
func unlistedProblems(u *api.Unlisted, now time.Time) (all []api.Problem) {
	add := func(format string, args ...any) {
		all = append(all, api.Problem{Kind: api.ProblemConfiguration, Region: u.Region, Node: u.Node, Text: fmt.Sprintf("%s/%s ", u.Region, u.Node) + fmt.Sprintf(format, args...)})
	}
	switch {
	case u.Refuses:
	case len(u.Came) == 0:
		add("accepts unlisted users; none connected in the last 24 h: set unlisted: refuse once that is true of all nodes")
	default:
		add("accepts unlisted users: %s; create users for them, then set unlisted: refuse", formatClients(u.Came))
	}
	recent := slices.DeleteFunc(slices.Clone(u.Refused), func(v api.UnlistedClient) bool { return now.Sub(v.Last) > refusedWindow })
	if len(recent) > 0 {
		add("recently rejected: %s", formatClients(recent))
	}
	return all
}

func formatClients(all []api.UnlistedClient) string {
	var names []string
	for _, v := range all[:min(maxNamedClients, len(all))] {
		names = append(names, v.String())
	}
	text := strings.Join(names, ", ")
	if more := len(all) - maxNamedClients; more > 0 {
		text += fmt.Sprintf(" and %d more, listed by geomq status --json", more)
	}
	return text
}
