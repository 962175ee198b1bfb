package users

import (
	"slices"
	"strings"

	"geomq/geo"
)

// Every object that a team can ask for belongs to a log: a message, a group's position, a dead letter, a pending message.
// The methods in this file decide access by that log, for the broker, the admin API and the RocketMQ listener alike. A
// name alone never grants access, because teams choose their names independently.
//
// For Reads, Publishes, PublishesTo and UsesGroup, a nil Team stands for a caller who is not limited to a team.

// Reads reports whether the team may read a log that holds messages.
func (t *Team) Reads(log geo.LogName) bool {
	return t == nil || t.Name == Readers || slices.Contains(t.Read, log)
}

// Publishes reports whether the team may publish to a subject, and so may see and decide its pending messages.
func (t *Team) Publishes(subject string) bool {
	return t == nil || geo.Topics(t.Publish).Covers(geo.Topic(subject))
}

// PublishesTo reports whether the team may publish to some subjects of a log with these topics.
func (t *Team) PublishesTo(topics []geo.Topic) bool {
	return t == nil || slices.ContainsFunc(topics, geo.Topics(t.Publish).Overlaps)
}

// UsesGroup reports whether the team may use the part of a consumer group that is on log. A group's dead letters
// belong to the log that they came from.
func (t *Team) UsesGroup(name string, log geo.LogName) bool {
	if t == nil {
		return true
	}
	source, _ := log.CutDeadLetter()
	return slices.Contains(t.Groups, name) && (t.Reads(log) || t.Reads(source))
}

// TeamOf returns the team whose rights a user has at brokers. It returns nil for a user with all rights, and for the
// empty name of an unlisted client. Any other user gets a team without rights.
func (d *Directory) TeamOf(name string) *Team {
	user, listed := d.User(name)
	switch {
	case name == "", listed && user.Unrestricted():
		return nil
	case user.Rights == RightsRead:
		return &Team{Name: Readers}
	}
	team, _ := d.Team(user.Team)
	return &team
}

// withQualifiedGroups returns t with the further names that its groups can have.
//
// Two teams may both list "worker", but the names of groups are unique in a deployment. If the first team has created
// its durable consumer, that of the second on PAYMENTS becomes the group "worker-PAYMENTS". That name therefore belongs
// to the second team too, unless the file assigns it explicitly.
func (d *Directory) withQualifiedGroups(t Team) Team {
	listed := t.Groups
	t.Groups = slices.Clone(listed)
	for _, name := range listed {
		if d.teamsByGroup[name] < 2 {
			continue
		}
		for _, log := range t.Read {
			if qualified := name + "-" + string(log); d.teamsByGroup[qualified] == 0 {
				t.Groups = append(t.Groups, qualified)
			}
		}
	}
	return t
}

// consumerMark separates a team's name from that of its consumer, so that the names of teams do not collide on a log.
const consumerMark = "@"

// StoredConsumer returns the name on a log of the consumer that the team knows as name. Groups keep their names.
func (t *Team) StoredConsumer(name string) string {
	if slices.Contains(t.Groups, name) {
		return name
	}
	return t.Name + consumerMark + name
}

// VisibleConsumer is the inverse of StoredConsumer. It returns false for the consumers of others.
func (t *Team) VisibleConsumer(stored string) (string, bool) {
	name, own := strings.CutPrefix(stored, t.Name+consumerMark)
	return name, own || slices.Contains(t.Groups, stored)
}
