package users

import (
	"crypto/x509"
	"slices"

	"geomq/geo"
)

// Role determines which operations a user may run through the admin API, the command line and the dashboard. The empty
// Role grants no access, not even to read.
type Role string

const (
	// View has read-only access to everything.
	View Role = "view"
	// Operate may also run operations that cannot lose data permanently.
	Operate Role = "operate"
	// Admin may run all operations.
	Admin Role = "admin"
)

var roles = []Role{"", View, Operate, Admin}

// Covers reports whether r includes the permissions of the required role.
func (r Role) Covers(required Role) bool {
	have, need := slices.Index(roles, r), slices.Index(roles, required)
	return have >= need && need >= 0
}

// Rights limits what a user without a team may do at brokers. The empty value means RightsAll.
type Rights string

const (
	// RightsAll permits publishing to and reading every log, and changing every client's streams and consumers.
	RightsAll Rights = "all"
	// RightsRead permits reading every log and nothing else.
	RightsRead Rights = "read"
	// RightsNone forbids connecting to brokers. The user's Role still applies to the admin API, where View then excludes
	// the headers and bodies of messages.
	RightsNone Rights = "none"
)

// Readers is the implicit team of all users with RightsRead. It is not a valid name for a team in a users file.
const Readers = "_readers"

// User is an account that logs in with a password, an NKey or a certificate.
type User struct {
	Name string
	// Password is a bcrypt hash; see Hash.
	Password string
	// NKey is the public key of a user, which begins with U.
	NKey string
	// Certificate is the full subject of the user's certificate, such as "CN=billing" or "CN=billing,O=Shop".
	Certificate string
	// Team names a team in the Directory. If it is empty, Rights applies.
	Team   string
	Rights Rights
	// Admin is the user's administrative role.
	Admin Role
	// ForwardsLogins marks the certificate of gateways whose Forwarded statements brokers trust. Its holder can connect to
	// brokers as any user who has a certificate.
	ForwardsLogins bool
}

// Unrestricted reports whether the user has all rights at brokers.
func (u User) Unrestricted() bool { return u.Team == "" && (u.Rights == "" || u.Rights == RightsAll) }

// BrokerTeam returns the team whose account the user connects to, or "" if there is none.
func (u User) BrokerTeam() string {
	if u.Rights == RightsRead {
		return Readers
	}
	return u.Team
}

// Team is a set of users with the same permissions.
type Team struct {
	Name string
	// Publish are the log topics to which it may publish.
	Publish []geo.Topic
	// Read are the logs that it may read.
	Read []geo.LogName
	// Groups are the team's consumer groups on these logs.
	Groups []string
	// CreateGroups permits the team's applications to create, update and delete the groups listed in Groups, as durable
	// consumers on the log's name.
	CreateGroups bool
	// MaxBytes limits the storage of its own streams in each region. Zero means unlimited.
	MaxBytes uint64
}

// Directory lists users and teams.
type Directory struct {
	users         []User
	teams         []Team
	refuse        bool
	byName        map[string]*User
	byKey         map[string]*User
	byCertificate map[string]*User
	teamsByName   map[string]*Team
	teamsByGroup  map[string]int // the number of teams that list a group
	slowestHash   string         // the hash with the highest cost
}

// New returns a Directory of the given users and teams. If refuseUnlisted is set, no other client may connect. The
// error has the type Problems.
func New(users []User, teams []Team, refuseUnlisted bool) (*Directory, error) {
	d := &Directory{
		users: slices.Clone(users), teams: slices.Clone(teams), refuse: refuseUnlisted,
		byName: map[string]*User{}, byKey: map[string]*User{}, byCertificate: map[string]*User{},
	}
	d.teamsByName = map[string]*Team{}
	d.teamsByGroup = map[string]int{}
	for i, t := range d.teams {
		d.teamsByName[t.Name] = &d.teams[i]
		for _, name := range slices.Compact(slices.Sorted(slices.Values(t.Groups))) {
			d.teamsByGroup[name]++
		}
	}
	if found := d.check(); len(found) > 0 {
		return nil, found
	}
	cost := 0
	for i := range d.users {
		u := &d.users[i]
		d.byName[u.Name] = u
		if u.NKey != "" {
			d.byKey[u.NKey] = u
		}
		if u.Certificate != "" {
			d.byCertificate[subject(u.Certificate)] = u
		}
		if its := costOf(u.Password); its > cost {
			cost, d.slowestHash = its, u.Password
		}
	}
	return d, nil
}

// RefusesUnlisted reports whether only listed users may connect.
func (d *Directory) RefusesUnlisted() bool { return d != nil && d.refuse }

// LimitsApplications reports whether the file has teams or read-only users. Their limits mean nothing while unlisted
// clients are admitted, because a client can omit its password.
func (d *Directory) LimitsApplications() bool { return len(d.BrokerTeams()) > 0 }

// Users returns all users in file order.
func (d *Directory) Users() []User {
	if d == nil {
		return nil
	}
	return slices.Clone(d.users)
}

// User returns the named user.
func (d *Directory) User(name string) (User, bool) {
	if d == nil || d.byName[name] == nil {
		return User{}, false
	}
	return *d.byName[name], true
}

// Teams returns all teams as the file lists them.
func (d *Directory) Teams() []Team {
	if d == nil {
		return nil
	}
	return slices.Clone(d.teams)
}

// BrokerTeams returns the teams that need an account at brokers: each team as Team returns it, and Readers if it has members.
func (d *Directory) BrokerTeams() []Team {
	teams := d.Teams()
	for i, t := range teams {
		teams[i] = d.withQualifiedGroups(t)
	}
	if slices.ContainsFunc(d.Users(), func(u User) bool { return u.Rights == RightsRead }) {
		teams = append(teams, Team{Name: Readers})
	}
	return teams
}

// Unrestricted returns the names of the users who have all rights at brokers.
func (d *Directory) Unrestricted() (names []string) {
	for _, u := range d.Users() {
		if u.Unrestricted() {
			names = append(names, u.Name)
		}
	}
	return names
}

// Team returns the named team. If another team lists one of its groups too, Groups also has the names GROUP-LOG.
func (d *Directory) Team(name string) (Team, bool) {
	if d == nil || d.teamsByName[name] == nil {
		return Team{}, false
	}
	return d.withQualifiedGroups(*d.teamsByName[name]), true
}

// ByCertificate returns the user of a certificate, or nil. The caller must have verified the certificate.
func (d *Directory) ByCertificate(c *x509.Certificate) *User {
	if c == nil {
		return nil
	}
	return d.BySubject(c.Subject.String())
}

// BySubject returns the user whose certificate has the subject, or nil.
func (d *Directory) BySubject(name string) *User {
	if d == nil || name == "" {
		return nil
	}
	return d.byCertificate[subject(name)]
}

// ForwardsLogins reports whether brokers trust the Forwarded statements of the holder of a certificate.
func (d *Directory) ForwardsLogins(subject string) bool {
	u := d.BySubject(subject)
	return u != nil && u.ForwardsLogins
}

// BySignature returns the user of nkey if signature is its signature of nonce, and nil otherwise.
func (d *Directory) BySignature(nkey, nonce, signature string) *User {
	if d == nil || d.byKey[nkey] == nil || !signed(nkey, nonce, signature) {
		return nil
	}
	return d.byKey[nkey]
}

// ByPassword returns the user with that name and password, or nil.
func (d *Directory) ByPassword(name, password string) *User {
	if d == nil || d.slowestHash == "" {
		return nil
	}
	u, hash := d.byName[name], d.slowestHash // so that timing does not reveal which users exist
	if u != nil && u.Password != "" {
		hash = u.Password
	}
	if !matches(name, hash, password) || u == nil || u.Password == "" {
		return nil
	}
	return u
}
