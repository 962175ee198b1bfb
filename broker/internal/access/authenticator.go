package access

import (
	"bytes"
	"crypto/subtle"
	"log/slog"
	"slices"
	"sync"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/private"
	"geomq/geo/states"
	"geomq/geo/users"
	"geomq/internal/jserr"
)

// AuthConfig describes the broker that an Authenticator serves.
type AuthConfig struct {
	Server func() *server.Server // returns the running server
	// Account returns the name of a team's account.
	Account func(team string) string
	// Plain is the password with which geomq connects as an unlisted client.
	Plain string
	// LocalSecret is the secret of this process's own connections. See LocalPassword.
	LocalSecret []byte
	// Keys are the secrets with which links and the cluster's other brokers may connect. See SetKeys.
	Keys [][]byte
	// RequireCertificate says that the broker's TLS listener admits only clients with a certificate.
	RequireCertificate bool
	Log                *slog.Logger
}

// Authenticator authenticates the connections to a broker.
type Authenticator struct {
	cfg AuthConfig

	mu        sync.Mutex       // guards the fields below
	directory *users.Directory // nil if all clients have the same permissions
	keys      [][]byte
	internal  map[string]*server.User // geomq's internal users
	unlisted  *server.User            // permissions of unlisted clients
	open      map[uint64]login        // keyed by connection ID; may include closed connections
	pruneAt   int                     // size of open at which closed connections are pruned
	seen      unlistedClients
}

// login records how a connection authenticated.
type login struct {
	user  *users.User // nil for an unlisted client
	visit attempt
	key   []byte // the key that another node used, or nil
}

// NewAuthenticator returns an Authenticator for the users in directory. If it is nil, anyone may connect.
func NewAuthenticator(cfg AuthConfig, directory *users.Directory) *Authenticator {
	return &Authenticator{cfg: cfg, directory: directory, keys: cfg.Keys, seen: unlistedClients{}}
}

// Before installs l as the authenticator in opts.
func (l *Authenticator) Before(opts *server.Options) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.internal = map[string]*server.User{}
	for _, u := range opts.Users {
		l.internal[u.Username] = u
	}
	plain := *l.internal[opts.NoAuthUser]
	plain.Password = l.cfg.Plain
	l.unlisted, l.internal[plain.Username] = &plain, &plain
	l.open, l.pruneAt = map[uint64]login{}, minPruneAt
	opts.CustomClientAuthentication = l
	if l.directory != nil {
		opts.AlwaysEnableNonce = true
		opts.NoAuthUser = "" // otherwise the Java and Python clients send no credentials
	}
}

// Check implements server.Authentication.
func (l *Authenticator) Check(c server.ClientAuthentication) bool {
	creds := c.GetOpts()
	if u := l.own(creds); u != nil {
		return l.admit(c, u.Username, u.Account.Name, u.Permissions)
	}
	if u := l.node(c); u != nil {
		return l.admit(c, u.Username, u.Account.Name, u.Permissions)
	}
	for {
		directory := l.current()
		if directory == nil {
			return (creds.Username == "" || creds.Username == Client) && creds.Password == "" && creds.Token == "" &&
				l.admit(c, l.unlisted.Username, l.unlisted.Account.Name, l.unlisted.Permissions)
		}
		v := l.attemptOf(c)
		user, reason := l.authenticate(directory, c, v)
		if reason != "" {
			l.refuse(c, v, reason)
			return false
		}
		if !l.enter(c, directory, login{user: user, visit: v}) {
			continue // the directory has changed; check again
		}
		if user != nil && user.BrokerTeam() != "" {
			return l.admit(c, user.Name, l.cfg.Account(user.BrokerTeam()), teamPermissions(user))
		}
		name := l.unlisted.Username
		if user != nil {
			name = user.Name
		}
		return l.admit(c, name, l.unlisted.Account.Name, l.unlisted.Permissions)
	}
}

// teamPermissions returns the server's permissions for a user in a team's account. The account enforces the rights to
// logs. The permissions of read-only users add an explicit error for each publish, and stop messages between them.
func teamPermissions(user *users.User) *server.Permissions {
	if user.Rights != users.RightsRead {
		return nil
	}
	return &server.Permissions{Publish: &server.SubjectPermission{Allow: []string{"$JS.>", states.WellSubject + "*", jserr.RightsSubject}}}
}

// User returns the listed user of a connection, or nil. l may be nil.
func (l *Authenticator) User(connection uint64) *users.User {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.open[connection].user
}

func (l *Authenticator) current() *users.Directory {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.directory
}

// own returns the internal user that the credentials identify, or nil.
func (l *Authenticator) own(creds *server.ClientOpts) *server.User {
	l.mu.Lock()
	u := l.internal[creds.Username]
	l.mu.Unlock()
	if u == nil || creds.Nkey != "" || subtle.ConstantTimeCompare([]byte(u.Password), []byte(creds.Password)) != 1 {
		return nil
	}
	return u
}

// node returns the user of another node that presents a current key, or nil.
func (l *Authenticator) node(c server.ClientAuthentication) *server.User {
	creds := c.GetOpts()
	if creds.Username != Link && creds.Username != System || creds.Nkey != "" {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range l.keys {
		if subtle.ConstantTimeCompare([]byte(Password(key, creds.Username)), []byte(creds.Password)) == 1 {
			l.track(c.GetID(), login{key: key})
			return l.internal[creds.Username]
		}
	}
	return nil
}

// SetKeys replaces the keys of other nodes and closes connections that used a removed key. Links reconnect immediately.
func (l *Authenticator) SetKeys(keys [][]byte) {
	l.mu.Lock()
	l.keys = keys
	var out []uint64
	for id, login := range l.open {
		if login.key != nil && !slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, login.key) }) {
			out = append(out, id)
			delete(l.open, id)
		}
	}
	l.mu.Unlock()
	l.disconnect(out)
}

func (l *Authenticator) disconnect(ids []uint64) {
	for _, id := range ids {
		_ = l.cfg.Server().DisconnectClientByID(id) // it may be gone
	}
}

// admit binds a connection to its account.
func (l *Authenticator) admit(c server.ClientAuthentication, name, account string, perms *server.Permissions) bool {
	to, err := l.cfg.Server().LookupAccount(account)
	if err != nil {
		l.cfg.Log.Error("a user cannot connect because its account is missing on this broker", "user", name, "account", account, "error", err)
		private.SendError(c, refusal+"this user's team is not ready on this broker; try again")
		return false
	}
	if c.Kind() == server.LEAF {
		perms = ForLeaf(perms)
	}
	c.RegisterUser(&server.User{Username: name, Account: to, Permissions: perms})
	return true
}

// refusal starts each error sent to a rejected client. Client libraries match this text.
const refusal = "Authorization Violation: "

func (l *Authenticator) refuse(c server.ClientAuthentication, v attempt, why string) {
	private.SendError(c, refusal+why)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.seen.record(v, why) {
		l.cfg.Log.Warn("a client was refused", "address", v.address, "client", v.client, "user", v.user, "certificate", v.certificate, "reason", why)
	}
}

// enter records a login, unless the directory has changed since it was checked.
func (l *Authenticator) enter(c server.ClientAuthentication, checked *users.Directory, entered login) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.directory != checked {
		return false
	}
	if entered.user == nil {
		l.seen.record(entered.visit, "")
	}
	l.track(c.GetID(), entered)
	return true
}

// track records an open connection. The caller must hold l.mu.
func (l *Authenticator) track(id uint64, entered login) {
	l.open[id] = entered
	if len(l.open) > l.pruneAt {
		l.prune()
	}
}

// minPruneAt is the minimum number of tracked connections at which closed ones are pruned.
const minPruneAt = 1000

// prune drops closed connections. The caller must hold l.mu.
func (l *Authenticator) prune() {
	s := l.cfg.Server()
	for id := range l.open {
		if s.GetClient(id) == nil && s.GetLeafNode(id) == nil {
			delete(l.open, id)
		}
	}
	l.pruneAt = max(minPruneAt, 2*len(l.open))
}

// Set replaces the directory and disconnects the clients whose permissions change. They may reconnect with the new
// ones.
func (l *Authenticator) Set(directory *users.Directory) {
	l.mu.Lock()
	l.directory = directory
	var out []uint64
	for id, login := range l.open {
		if !l.remainsValid(login, directory) {
			out = append(out, id) // kept in open: forwarded needs it until the connection is gone
		}
	}
	l.mu.Unlock()
	l.disconnect(out)
}

// remainsValid reports whether a connection would get the same permissions again.
func (l *Authenticator) remainsValid(in login, directory *users.Directory) bool {
	if in.key != nil {
		return true
	}
	if in.user == nil {
		user, reason := l.byCertificate(directory, in.visit)
		return user == nil && reason == ""
	}
	current, listed := directory.User(in.user.Name)
	current.Admin = in.user.Admin // Admin applies only to operations
	return listed && current == *in.user
}
