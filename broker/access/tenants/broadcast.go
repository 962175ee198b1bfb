package tenants

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"geomq/broker/server/embedded"
	"geomq/geo"
)

// redirectPrefix precedes a redirected subject in a team's account.
const redirectPrefix = "GEOMQ.IN."

// Redirects keeps a team's subscribers from receiving the team's own messages twice: directly from the producer, which is
// in the same account, and again when the log is broadcast. An entry does not record the account that it came from, so the
// broadcast cannot leave it out. Instead, the team's account maps the topics to subjects below redirectPrefix, and imports the
// log from there.
//
// The zero value redirects nothing. The lock of the Teams guards it.
type Redirects struct {
	logs   map[geo.LogName]geo.Topics
	active map[*account]geo.Topics
}

// Set replaces the logs that are broadcast, and applies the change.
func (r *Redirects) Set(t *Teams, logs map[geo.LogName]geo.Topics) error {
	t.mu.Lock()
	r.logs = maps.Clone(logs)
	t.mu.Unlock()
	return r.Apply(t)
}

// Apply updates the accounts. It must be called after Teams.Install, and after Teams.Set, because a redirect carries the
// right to publish.
func (r *Redirects) Apply(t *Teams) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var errs []error
	active := map[*account]geo.Topics{} // drops the accounts of a server that has stopped
	for name, a := range t.accounts {
		team, _ := t.of(name) // a removed team has no rights
		var err error
		if active[a], err = a.redirect(r.active[a], r.topicsOf(team)); err != nil {
			errs = append(errs, fmt.Errorf("redirect the messages of team %s: %w", name, err))
		}
	}
	r.active = active
	return errors.Join(errs...)
}

// Covers reports whether a team's messages to a subject are redirected.
func (r *Redirects) Covers(t *Teams, team, subject string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return r.active[t.accounts[team]].Matches(subject)
}

// topicsOf returns the topics that the team both publishes to and receives by broadcast. They do not overlap.
func (r *Redirects) topicsOf(team rights) (topics geo.Topics) {
	var publishes geo.Topics
	for _, subject := range team.publishes() {
		publishes = append(publishes, geo.Topic(subject))
	}
	for name, logTopics := range r.logs {
		if team.Reads(name) {
			topics = append(topics, publishes.Intersect(logTopics)...)
		}
	}
	return topics
}

// redirect changes the redirected topics from old to wanted, and returns those that are now redirected. It removes before
// it adds, because a message that matches two imports would be stored twice.
func (a *account) redirect(old, wanted geo.Topics) (active geo.Topics, err error) {
	for _, topic := range old {
		if slices.Contains(wanted, topic) {
			active = append(active, topic)
			continue
		}
		a.of.RemoveMapping(string(topic))
		embedded.RemoveServiceImport(a.of, a.logs.Name, redirectPrefix+string(topic))
	}
	for _, topic := range wanted {
		if slices.Contains(active, topic) {
			continue
		}
		subject := string(topic)
		if err := a.logs.AddServiceExport(subject, nil); err != nil {
			return active, err
		}
		if err := a.of.AddServiceImport(a.logs, redirectPrefix+subject, subject); err != nil {
			return active, err
		}
		active = append(active, topic)
		if err := a.of.AddMapping(subject, redirectPrefix+withWildcardReferences(subject)); err != nil {
			return active, err
		}
	}
	return active, nil
}

// withWildcardReferences returns the destination of a mapping that reproduces any subject matching source.
func withWildcardReferences(source string) string {
	tokens, n := strings.Split(source, "."), 0
	for i, token := range tokens {
		if token == "*" {
			n++
			tokens[i] = fmt.Sprintf("{{wildcard(%d)}}", n)
		}
	}
	return strings.Join(tokens, ".")
}
