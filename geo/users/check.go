package users

import (
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nkeys"

	"geomq/geo"
)

// Problem is one validation error.
type Problem struct {
	// Path is the field, e.g. "users[1].team", or empty for the whole file.
	Path string
	Text string
}

// Problems is a list of validation errors.
type Problems []Problem

// Error writes one problem per line.
func (ps Problems) Error() string {
	lines := make([]string, len(ps))
	for i, p := range ps {
		lines[i] = strings.TrimPrefix(p.Path+": "+p.Text, ": ")
	}
	return strings.Join(lines, "\n")
}

func (ps *Problems) add(path, format string, args ...any) {
	*ps = append(*ps, Problem{Path: path, Text: fmt.Sprintf(format, args...)})
}

const (
	maxNameLength = 64
	// maxBcryptCost takes about a second per login, and each further step doubles that.
	maxBcryptCost = 14
	// maxTeamTopics limits a team's topics, because the check for overlaps and the brokers compare them in pairs.
	maxTeamTopics = 1000
)

// reservedNames are the users of geomq's own brokers and tools.
var reservedNames = []string{"geomq", "client", "link", "sys", "route", "leaf"}

func (d *Directory) check() Problems {
	var ps Problems
	// A new file may have its teams before their members.
	if d.refuse && len(d.users) == 0 && len(d.teams) == 0 {
		ps.add("unlisted", "would refuse every client, because no users are listed; add users first")
	}
	seen := map[string]string{}
	once := func(path, kind, value, what string) {
		if value == "" {
			return
		}
		if first, twice := seen[kind+value]; twice {
			ps.add(path, "%s is already the %s of %s; it must be unique", clip(value), what, first)
			return
		}
		seen[kind+value], _, _ = strings.Cut(path, ".")
	}
	for i, t := range d.teams {
		at := fmt.Sprintf("teams[%d]", i)
		t.check(&ps, at)
		once(at+".name", "team", t.Name, "name")
	}
	for i, u := range d.users {
		at := fmt.Sprintf("users[%d]", i)
		u.check(&ps, at)
		once(at+".name", "user", u.Name, "name")
		once(at+".nkey", "nkey", u.NKey, "key")
		if u.Certificate != "" {
			once(at+".certificate", "certificate", subject(u.Certificate), "certificate")
		}
		if u.Team != "" && d.teamsByName[u.Team] == nil {
			ps.add(at+".team", "%s is not defined in teams; add it there, or use an existing team", clip(u.Team))
		}
	}
	return ps
}

func (u User) check(ps *Problems, at string) {
	checkName(ps, at+".name", u.Name, "@.") // user names may be email addresses
	if slices.Contains(reservedNames, u.Name) {
		ps.add(at+".name", "%s is reserved for geomq; choose another name", u.Name)
	}
	if u.Password == "" && u.NKey == "" && u.Certificate == "" {
		ps.add(at, "%s has no credentials; give it a password, an nkey or a certificate", clip(u.Name))
	}
	if cost := costOf(u.Password); u.Password != "" && (cost == 0 || len(u.Password) != 60) {
		ps.add(at+".password", "is not a bcrypt hash, which begins with $2a$; never put plaintext passwords in this file")
	} else if cost > maxBcryptCost {
		ps.add(at+".password", "takes too long to check: its cost is %d, at most %d is allowed", cost, maxBcryptCost)
	}
	if u.NKey != "" && !nkeys.IsValidPublicUserKey(u.NKey) {
		ps.add(at+".nkey", "is not a public user key, which has 56 characters and begins with U")
	}
	if u.Certificate != "" && !strings.Contains(u.Certificate, "=") {
		ps.add(at+".certificate", "%s is not a certificate subject; use the form CN=%s", clip(u.Certificate), clip(u.Certificate))
	}
	if u.ForwardsLogins && u.Certificate == "" {
		ps.add(at+".forwards_logins", "needs a certificate; add the subject of the gateways' tls.backend_cert")
	}
	switch {
	case !slices.Contains([]Rights{"", RightsAll, RightsRead, RightsNone}, u.Rights):
		ps.add(at+".rights", "%s is unknown; use all, read or none", clip(string(u.Rights)))
	case u.Rights != "" && u.Team != "":
		ps.add(at+".rights", "applies only to users without a team; remove rights or team")
	}
	if !slices.Contains(roles, u.Admin) {
		ps.add(at+".admin", "%s is unknown; use view, operate or admin", clip(string(u.Admin)))
	}
}

func (t Team) check(ps *Problems, at string) {
	checkName(ps, at+".name", t.Name, "")
	checkTopics(ps, at+".publish", t.Publish)
	for i, log := range t.Read {
		if _, err := geo.ParseLogName(string(log)); err != nil {
			ps.add(fmt.Sprintf("%s.read[%d]", at, i), "%v", err)
		}
	}
	for i, group := range t.Groups {
		if group == "" || strings.ContainsAny(group, ".*>/\\ \t\r\n") {
			ps.add(fmt.Sprintf("%s.groups[%d]", at, i), "%s is not a valid consumer group name", clip(group))
		}
	}
}

func checkTopics(ps *Problems, at string, topics []geo.Topic) {
	if len(topics) > maxTeamTopics {
		ps.add(at, "has %d topics, at most %d are allowed; cover them with wildcards, e.g. orders.>", len(topics), maxTeamTopics)
		return
	}
	var patterns []geo.Topic // the earlier topics with wildcards
	for i, topic := range topics {
		path := fmt.Sprintf("%s[%d]", at, i)
		if _, err := geo.ParseTopic(string(topic)); err != nil {
			ps.add(path, "%v", err)
		}
		if !strings.ContainsAny(string(topic), "*>") {
			continue // any topic that overlaps it also covers it
		}
		for _, other := range patterns { // a message that matches both would be stored twice
			if topic.Overlaps(other) && !topic.Covers(other) && !other.Covers(topic) {
				ps.add(path, "%s and %s overlap; use one topic that covers both", clip(string(topic)), clip(string(other)))
				break
			}
		}
		patterns = append(patterns, topic)
	}
}

// checkName accepts names that need no escaping in commands, URLs or HTML.
func checkName(ps *Problems, at, name, more string) {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	switch {
	case name == "":
		ps.add(at, "is required")
	case len(name) > maxNameLength:
		ps.add(at, "%s has %d characters, at most %d are allowed", clip(name), len(name), maxNameLength)
	case strings.Trim(name, letters+"-_"+more) != "" || !strings.Contains(letters, name[:1]):
		ps.add(at, "%s is not a valid name; use letters, digits, - and _, beginning with a letter or digit", clip(name))
	}
}

// clip quotes and truncates user input for an error message.
func clip(text string) string {
	const maxLength = 60
	if len(text) > maxLength {
		return fmt.Sprintf("%.60q…", text)
	}
	return fmt.Sprintf("%q", text)
}
