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

// unlistedProblems reports the clients that are rejected, or that bypass the limits of teams and read-only users.
func unlistedProblems(u *api.Unlisted, now time.Time) (all []api.Problem) {
	add := func(format string, args ...any) {
		all = append(all, api.Problem{Kind: api.ProblemConfiguration, Region: u.Region, Node: u.Node, Text: fmt.Sprintf("%s/%s ", u.Region, u.Node) + fmt.Sprintf(format, args...)})
	}
	switch {
	case u.Refuses, u.Harmless:
	case len(u.Came) == 0:
		add("accepts unlisted users; none connected in the last 24 h: set unlisted: refuse once that is true of all nodes")
	default:
		add("accepts unlisted users: %s; create users for them, then set unlisted: refuse", formatClients(u.Came))
	}
	recent := slices.DeleteFunc(slices.Clone(u.Refused), func(c api.UnlistedClient) bool { return now.Sub(c.Last) > refusedWindow })
	if len(recent) > 0 {
		add("recently rejected: %s", formatClients(recent))
	}
	return all
}

func formatClients(all []api.UnlistedClient) string {
	var names []string
	for _, c := range all[:min(maxNamedClients, len(all))] {
		names = append(names, c.String())
	}
	text := strings.Join(names, ", ")
	if more := len(all) - maxNamedClients; more > 0 {
		text += fmt.Sprintf(" and %d more, listed by geomq status --json", more)
	}
	return text
}

// certificateProblems reports a certificate that expires or was not reloaded, and a node that accepts plaintext.
func certificateProblems(c *api.Certificate, now time.Time) []api.Problem {
	var all []api.Problem
	add := func(critical bool, text string) {
		all = append(all, api.Problem{Kind: api.ProblemCertificate, Grave: critical, Region: c.Region, Node: c.Node, Text: text})
	}
	if text := c.Problem(now); text != "" {
		add(api.CertificateExpired(c, now), text)
	}
	if c.Optional {
		text := fmt.Sprintf("%s/%s accepts plaintext connections: remove tls.optional once all nodes and clients use TLS", c.Region, c.Node)
		if len(c.Clear) > 0 {
			text += "; its links still use plaintext with " + strings.Join(c.Clear, ", ")
		}
		add(false, text)
	}
	return all
}
