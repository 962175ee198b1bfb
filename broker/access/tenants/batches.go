package tenants

import (
	"strings"

	"geomq/geo/schedule"
)

// A team imports the subject of package batch whatever its rights, so these methods decide for each message of a batch what the
// team's other imports decide for a single publish. They are those of publish.Teams.

// BatchPrefix returns the prefix in the logs' account at which the batches of this broker's teams arrive. The team's name follows it.
func (t *Teams) BatchPrefix() string { return t.batches }

// Denied returns why a team may not publish to a subject of a log, or "". A team that was removed has no rights.
func (t *Teams) Denied(name, subject string) string {
	team, _ := t.of(name)
	team.Name = name
	undelayed := strings.TrimPrefix(subject, schedule.Before)
	if team.Publishes(subject) || team.Publishes(undelayed) {
		return ""
	}
	return team.denial(undelayed)
}

// Inbox returns the prefix in the logs' account below which messages are delivered to a team.
func (t *Teams) Inbox(name string) string { return inboxes + name + "." }
