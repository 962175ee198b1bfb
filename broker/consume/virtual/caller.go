package virtual

import (
	"slices"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/users"
)

// Caller identifies the client that sent a request.
type Caller struct {
	Account string
	// Broker is the name of the server that the client is connected to, and Connection the client's id there.
	Broker     string
	Connection uint64
	// Program is the name of the client's connection.
	Program string
	// Team holds the rights of a team's user. It is nil for a user with all rights.
	Team *users.Team
	// Inbox is the prefix under which the subjects of the team's account are reached from the logs' account.
	Inbox string
}

func (c *Caller) reads(log geo.LogName) bool { return c.Team.Reads(log) }

// stored returns the name under which the caller's consumer is stored.
func (c *Caller) stored(name string) string {
	if c.Team == nil {
		return name
	}
	return c.Team.StoredConsumer(name)
}

// visible is the inverse of stored. It returns false for another team's consumer.
func (c *Caller) visible(stored string) (string, bool) {
	if c.Team == nil {
		return stored, true
	}
	return c.Team.VisibleConsumer(stored)
}

// checkName returns an error if a name is reserved for one of the team's groups, and the team may not change that group.
func (c *Caller) checkName(name string) error {
	if c.stored(name) != name {
		return nil
	}
	return c.checkChange(name)
}

// checkGroup returns an error unless the caller may create, update and delete a group through the JetStream API.
func (c *Caller) checkGroup(g *group.Definition) error {
	if !g.Ephemeral() {
		return c.checkChange(g.Name)
	}
	name, _ := c.visible(g.Client.Consumer) // the caller has reached the group by that name
	return c.checkName(name)
}

// mayConsume reports whether a team may receive a group's messages of a log.
func (c *Caller) mayConsume(g *group.Definition, log geo.LogName) bool {
	if !g.Ephemeral() {
		return c.Team.UsesGroup(g.Name, log)
	}
	_, visible := c.visible(g.Client.Consumer)
	return visible && c.reads(log)
}

// checkChange returns an error unless the caller may create, update and delete the group.
func (c *Caller) checkChange(name string) error {
	switch {
	case c.Team == nil:
		return nil
	case c.Team.CreateGroups && slices.Contains(c.Team.Groups, name):
		return nil
	case c.Team.Name == users.Readers:
		return forbidden("a durable consumer is a consumer group, and this user may only read logs; use a consumer without a durable name")
	}
	return forbidden("team %s may not create, change or delete the consumer group %s: in the users file, list it in the team's groups and set create_groups: true",
		c.Team.Name, name)
}
