package configs

import (
	"errors"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"geomq/geo/users"
)

// usersFile is the file format of a users file.
type usersFile struct {
	unlisted unlisted
	users    []users.User
	teams    []team
}

// unlisted is the policy for clients that are not listed.
type unlisted string

const (
	unlistedAllow  unlisted = "allow"
	unlistedRefuse unlisted = "refuse"
)

// team is a users.Team with a size that has a unit.
type team struct {
	users.Team
	maxBytes Bytes
}

func (f *usersFile) fields() section {
	return section{
		{"unlisted", enumOf(&f.unlisted), string(unlistedRefuse), "refuse: only listed users may connect; allow: other clients may use every log, but their certificates have no admin role."},
		{"users", items[users.User]{&f.users, "users", "- name: NAME", userFields}, "none", "The users that may log in."},
		{"teams", items[team]{&f.teams, "teams", "- name: NAME", teamFields}, "none", "Groups of users with the same permissions."},
	}
}

func userFields(u *users.User) section {
	return section{
		{"name", textOf(&u.Name), "required", "The user's name, also used for password login."},
		{"password", textOf(&u.Password), "none", "The bcrypt hash of the password; geomq user generates it."},
		{"nkey", textOf(&u.NKey), "none", "The public key of an nkey, which begins with U."},
		{"certificate", textOf(&u.Certificate), "none", "The whole subject of a certificate, such as CN=billing."},
		{"team", textOf(&u.Team), "none", "The user's team, which sets the user's rights at brokers."},
		{"rights", enumOf(&u.Rights), string(users.RightsAll), "Rights at brokers of a user without a team. all: unrestricted; read: may only read logs; none: may not connect."},
		{"admin", enumOf(&u.Admin), "none", "view: may read everything in the admin API, but no messages if rights is none; operate: may also run non-destructive operations; admin: may run all operations."},
		{"forwards_logins", optionalFlagOf(&u.ForwardsLogins), "false", "Whether gateways with this user's certificate may log their clients in by certificate. They can then connect to brokers as any user who has one."},
	}
}

func teamFields(t *team) section {
	return section{
		{"name", textOf(&t.Name), "required", "The team's name."},
		{"publish", textsOf(&t.Publish), "none", "Topics of logs that it may write, at most 1,000."},
		{"read", textsOf(&t.Read), "none", "Logs that it may read."},
		{"groups", textsOf(&t.Groups), "none", "The team's consumer groups on these logs."},
		{"create_groups", optionalFlagOf(&t.CreateGroups), "false", "Whether the team's applications may create, update and delete the groups listed in groups, as durable consumers on the log's name."},
		{"max_bytes", sizeOf(&t.maxBytes), unlimited, "Limit on the size of its own streams in a region."},
	}
}

// UsersReference is Reference for a users file.
func UsersReference() []Field { return new(usersFile).fields().reference("") }

// LoadUsers reads a users file of at most 1 MiB. The error wraps Problems if it is invalid, or an error from package os
// if it is unreadable.
func LoadUsers(path string) (*users.Directory, error) {
	data, err := readFile(path, maxFile+1)
	if err != nil {
		return nil, fmt.Errorf("read the users: %w", err)
	}
	directory, err := ParseUsers(data)
	if err != nil {
		return nil, fmt.Errorf("%s is not a valid users file:\n%w", path, err)
	}
	return directory, nil
}

// CheckUsers reads the users file and reports errors that would prevent the node from starting, and access keys whose
// user is not in the file.
func (c *Config) CheckUsers() (ps Problems) {
	if c.UsersFile == "" {
		return nil
	}
	directory, err := LoadUsers(c.UsersFile)
	if err != nil {
		ps.add("users_file", "%s", strings.ReplaceAll(err.Error(), "\n", "\n  "))
		return ps
	}
	for i, k := range c.RocketMQ.AccessKeys {
		if _, ok := directory.User(k.User); !ok {
			ps.add(index("rocketmq.access_keys", i)+".user", "%s is not in the users file; add it with geomq user add, or name another user", quote(k.User))
		}
	}
	return ps
}

// ParseUsers parses a users file. The error is Problems.
func ParseUsers(data []byte) (*users.Directory, error) {
	f, d := usersFile{unlisted: unlistedRefuse}, newDecoder()
	if len(data) > maxFile {
		d.report("", 0, "the file is larger than 1MiB")
		return nil, d.problems
	}
	root, ok := d.document(data)
	if !ok {
		return nil, d.problems
	}
	if root == nil { // a full disk can truncate the file, which must not grant access
		d.report("", 0, "it is empty; write unlisted: allow if there are no users yet")
		return nil, d.problems
	}
	f.fields().decode(d, "", root)
	directory, found := f.directory()
	if !d.failed[""] {
		d.addProblems(found)
	}
	if err := d.sorted().Err(); err != nil {
		return nil, err
	}
	return directory, nil
}

func (f *usersFile) directory() (*users.Directory, Problems) {
	var ps Problems
	checkEnum(&ps, "unlisted", f.unlisted, unlistedAllow, unlistedRefuse)
	teams := make([]users.Team, len(f.teams))
	for i, t := range f.teams {
		teams[i] = t.Team
		teams[i].MaxBytes = uint64(max(t.maxBytes, 0))
		if t.maxBytes < 0 {
			ps.add(index("teams", i)+".max_bytes", "%v is negative; leave the field out for no limit", t.maxBytes)
		}
	}
	directory, err := users.New(f.users, teams, f.unlisted == unlistedRefuse)
	var found users.Problems
	errors.As(err, &found)
	for _, p := range found {
		ps.add(p.Path, "%s", p.Text)
	}
	return directory, ps
}

// items is a list of mappings.
type items[T any] struct {
	at     *[]T
	name   string // the item type, for messages
	begin  string // how an item begins, for messages
	fields func(*T) section
}

func (it items[T]) decode(d *decoder, path string, n *yaml.Node) {
	if n.Kind != yaml.SequenceNode {
		d.fail(path, "is %s, not a list of %s; begin each with %q", kindOf(n), it.name, it.begin)
		return
	}
	*it.at = make([]T, len(n.Content))
	for i, item := range n.Content {
		d.read(index(path, i), item.Line, item, it.fields(&(*it.at)[i]))
	}
}

// encode writes each item on a line of its own.
func (it items[T]) encode() *yaml.Node {
	if len(*it.at) == 0 {
		return nil
	}
	n := &yaml.Node{Kind: yaml.SequenceNode}
	for i := range *it.at {
		item := it.fields(&(*it.at)[i]).encode()
		item.Style = yaml.FlowStyle
		n.Content = append(n.Content, item)
	}
	return n
}

func (it items[T]) reference(path string) []Field {
	return it.fields(new(T)).reference(path + "[]")
}
