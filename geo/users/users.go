package users

import (
	"crypto/x509"
	"slices"

	"geomq/geo"
)

// Role is what orders somebody may give by the admin API, the commands and the dashboard; empty: none, nor
// may they look.
type Role string

const (
	// View may look at everything.
	View Role = "view"
	// Operate may also give orders that lose nothing for good.
	Operate Role = "operate"
	// Admin may give all orders.
	Admin Role = "admin"
)

var roles = []Role{"", View, Operate, Admin}

// Covers tells whether who has the role r may do what takes the role what.
func (r Role) Covers(what Role) bool {
	have, need := slices.Index(roles, r), slices.Index(roles, what)
	return have >= need && need >= 0
}

// Rights limits what a user without a team may do at brokers. The empty value means RightsAll.
type Rights string

const (
	// RightsAll permits publishing to and reading every log, and changing every client's streams and consumers.
	RightsAll Rights = "all"
	// RightsRead permits reading every log and nothing else.
	RightsRead Rights = "read"
	// RightsNone forbids connecting to brokers. The user's Role still applies to the admin API.
	RightsNone Rights = "none"
)

// Readers is the implicit team of all users with RightsRead. It is not a valid name for a team in a users file.
const Readers = "_readers"

// User is somebody who logs in, by whichever of the three proofs is given.
type User struct {
	Name string
	// Password is a hash by bcrypt, see Hash.
	Password string
	// NKey is the public key of a user, which begins with U.
	NKey string
	// Certificate is the whole subject of one, such as "CN=billing" or "CN=billing,O=Shop".
	Certificate string
	// Team is one of the Directory's; if it is empty, Rights applies.
	Team   string
	Rights Rights
	// Admin is the user's part in running the deployment.
	Admin Role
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

// Team is users with the same rights.
type Team struct {
	Name string
	// Publish are topics of logs that it may write.
	Publish []geo.Topic
	// Read are logs that it may read.
	Read []geo.LogName
	// Groups are consumer groups on these logs that are the team's.
	Groups []string
	// CreateGroups permits the team's applications to create, update and delete the groups listed in Groups, as durable
	// consumers on the log's name.
	CreateGroups bool
	// MaxBytes is what its own streams may keep in a region; 0 is no limit.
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
	dearest       string // the hash that takes longest
}

// New is the directory of these users and teams; refuseUnlisted keeps out everybody else. The error is
// Problems, with all of them.
func New(users []User, teams []Team, refuseUnlisted bool) (*Directory, error) {
	d := &Directory{
		users: slices.Clone(users), teams: slices.Clone(teams), refuse: refuseUnlisted,
		byName: map[string]*User{}, byKey: map[string]*User{}, byCertificate: map[string]*User{},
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
			cost, d.dearest = its, u.Password
		}
	}
	return d, nil
}

// RefusesUnlisted tells whether only those who are listed may connect.
func (d *Directory) RefusesUnlisted() bool { return d != nil && d.refuse }

// Users are all who are listed, in the order of the file.
func (d *Directory) Users() []User {
	if d == nil {
		return nil
	}
	return slices.Clone(d.users)
}

// User is the one of that name.
func (d *Directory) User(name string) (User, bool) {
	if d == nil || d.byName[name] == nil {
		return User{}, false
	}
	return *d.byName[name], true
}

// Teams are all teams, in the order of the file.
func (d *Directory) Teams() []Team {
	if d == nil {
		return nil
	}
	return slices.Clone(d.teams)
}

// BrokerTeams returns the teams that need an account at brokers: Teams, and Readers if it has members.
func (d *Directory) BrokerTeams() []Team {
	teams := d.Teams()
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

// Team is the one of that name.
func (d *Directory) Team(name string) (Team, bool) {
	for _, t := range d.Teams() {
		if t.Name == name {
			return t, true
		}
	}
	return Team{}, false
}

// ByCertificate is whose certificate c is; nil: nobody's. That an authority has signed it was checked before.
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

// BySignature is who signed nonce with the key of nkey; nil: nobody.
func (d *Directory) BySignature(nkey, nonce, signature string) *User {
	if d == nil || d.byKey[nkey] == nil || !signed(nkey, nonce, signature) {
		return nil
	}
	return d.byKey[nkey]
}

// ByPassword is who has that name and password; nil: nobody.
func (d *Directory) ByPassword(name, password string) *User {
	if d == nil || d.dearest == "" {
		return nil
	}
	u, hash := d.byName[name], d.dearest // so that nobody learns from the time it takes who is listed
	if u != nil && u.Password != "" {
		hash = u.Password
	}
	if !matches(name, hash, password) || u == nil || u.Password == "" {
		return nil
	}
	return u
}
