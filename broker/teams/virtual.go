package teams

import (
	"errors"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/own"
	"geomq/broker/virtual"
)

// caller returns the caller for a request of one of the team's users.
func (r rights) caller(asker server.ClientInfo) virtual.Caller {
	c := own.CallerOf(asker)
	c.Account, c.Team, c.Inbox = Account(r.Name), &r.Team, r.inbox()
	return c
}

// Callers returns a caller for each team.
func (t *Teams) Callers() (callers []virtual.Caller) {
	for _, team := range *t.known.Load() {
		callers = append(callers, team.caller(server.ClientInfo{}))
	}
	return callers
}

// Expose sets the virtual streams for which pull requests are relayed, by team name.
func (t *Teams) Expose(names map[string][]string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.virtual = names
	failed := []error{t.listen()}
	for name, account := range t.made {
		failed = append(failed, account.remap(t.mappings(name)))
	}
	return errors.Join(failed...)
}

// readable returns the streams that a team may read: those among streams, and its virtual streams. It requires mu.
func (t *Teams) readable(team rights, streams []string) []string {
	return append(slices.DeleteFunc(slices.Clone(streams), func(stream string) bool { return !team.reads(stream) }), t.virtual[team.Name]...)
}
