package users

import (
	"slices"
	"strings"

	"geomq/geo"
)

// consumerMark separates a team's name from that of its consumer, so that the names of teams do not collide on a log.
const consumerMark = "@"

// Reads reports whether the team may read a log that holds messages.
func (t *Team) Reads(log geo.LogName) bool { return t.Name == Readers || slices.Contains(t.Read, log) }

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
