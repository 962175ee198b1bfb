package configs

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"geomq/geo"
	"geomq/geo/users"
)

// UsersSetting summarizes a users file for comparison between nodes; d is nil for a node without one. Comments, formatting
// and the order of entries do not affect it.
func UsersSetting(d *users.Directory) Setting {
	if d == nil {
		return Setting{Path: "users_file", Value: "none (unrestricted access)"}
	}
	// Nodes of different versions compare this digest, so a new field may add to it only where it is set.
	entries := []string{fmt.Sprint(d.RefusesUnlisted())}
	for _, u := range d.Users() {
		if u.Unrestricted() {
			u.Rights = ""
		}
		entries = append(entries, fmt.Sprintf("user %q %q %q %q %q %q %q", u.Name, u.Password, u.NKey, u.Certificate, u.Team, u.Rights, u.Admin))
		if u.ForwardsLogins {
			entries = append(entries, fmt.Sprintf("user %q forwards logins", u.Name))
		}
	}
	for _, t := range d.Teams() {
		entries = append(entries, fmt.Sprintf("team %q %q %q %q %d", t.Name, sorted(t.Publish), sorted(t.Read), sorted(t.Groups), t.MaxBytes))
		if t.CreateGroups {
			entries = append(entries, fmt.Sprintf("team %q creates groups", t.Name))
		}
	}
	digest := sha256.Sum256([]byte(strings.Join(sorted(entries), "\n")))
	return Setting{Path: "users_file", Value: fmt.Sprintf("digest %x (users: %d)", digest[:6], len(d.Users()))}
}

func sorted[T ~string](list []T) []T { return slices.Sorted(slices.Values(list)) }

// NoUsersWarning explains that nobody can administer a node that requires TLS and has no users file. For other nodes, it
// returns "".
func (c *Config) NoUsersWarning() string {
	open := !c.TLS.On() || c.TLS.Optional || (c.Insecure && !c.TLS.Verify)
	if open || c.UsersFile != "" {
		return ""
	}
	return "there is no users_file, so no operator, standalone gateway or Prometheus can use the admin API: " +
		"list their certificates with geomq user add NAME --certificate SUBJECT --admin ROLE"
}

// UsersWarnings reports the rights of teams that match no log of c. They are probably misspelt, but are not errors:
// the log may be planned, or be configured only in other regions.
func (c *Config) UsersWarnings(d *users.Directory) (ps Problems) {
	if c.Role == RoleWitness {
		return nil
	}
	var names []geo.LogName
	var topics []geo.Topic
	isLog := map[geo.LogName]bool{}
	tree := newTopicTree()
	for i, l := range c.Logs {
		names, topics = append(names, l.Name), append(topics, l.Topics...)
		isLog[l.Name] = true
		for _, topic := range l.Topics {
			tree.insert(strings.Split(string(topic), "."), i)
		}
	}
	for i, t := range d.Teams() {
		at := index("teams", i)
		for j, name := range t.Read {
			// Logs of dead letters and of delayed messages need no configuration.
			if !isLog[name] && !isLog[name.Base()] {
				ps.add(index(at+".read", j), "team %s may read %s, but no log has that name; the logs are %s", t.Name, name, abridged(names))
			}
		}
		for j, topic := range t.Publish {
			if tree.find(strings.Split(string(topic), ".")) == none {
				ps.add(index(at+".publish", j), "team %s may publish to %s, but no log has such a topic; the topics are %s", t.Name, topic, abridged(topics))
			}
		}
		if t.CreateGroups && len(t.Groups) == 0 {
			ps.add(at+".create_groups", "team %s may create only the groups that it lists, and lists none; add their names to groups", t.Name)
		}
		if len(t.Groups) > 0 && len(t.Read) == 0 {
			ps.add(at+".groups", "team %s has consumer groups but may read no log; add the groups' logs to read", t.Name)
		}
	}
	return ps
}

// abridged formats the beginning of a list.
func abridged[T any](list []T) string {
	const shown = 20
	if len(list) <= shown {
		return fmt.Sprint(list)
	}
	return fmt.Sprintf("%v and %d more", list[:shown], len(list)-shown)
}
