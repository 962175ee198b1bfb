package access

import (
	"bytes"
	"crypto/subtle"
	"log/slog"
	"net"
	"slices"
	"sync"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/private"
	"geomq/geo/batch"
	"geomq/geo/jserr"
	"geomq/geo/states"
	"geomq/geo/users"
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
	// LinkConnected, if not nil, receives the TCP connection of each link.
	LinkConnected func(id uint64, conn *net.TCPConn)
	Log           *slog.Logger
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

// Before installs the authenticator in opts.
func (auth *Authenticator) Before(opts *server.Options) {
	auth.mu.Lock()
	defer auth.mu.Unlock()
	auth.internal = map[string]*server.User{}
	for _, u := range opts.Users {
		auth.internal[u.Username] = u
	}
	plain := *auth.internal[opts.NoAuthUser]
	plain.Password = auth.cfg.Plain
	auth.unlisted, auth.internal[plain.Username] = &plain, &plain
	auth.open, auth.pruneAt = map[uint64]login{}, minPruneAt
	opts.CustomClientAuthentication = auth
	if auth.directory != nil {
		opts.AlwaysEnableNonce = true
		opts.NoAuthUser = "" // otherwise the Java and Python clients send no credentials
	}
}

// Check implements server.Authentication.
func (auth *Authenticator) Check(c server.ClientAuthentication) bool {
	creds := c.GetOpts()
	if u := auth.own(creds); u != nil {
		return auth.admit(c, u.Username, u.Account.Name, u.Permissions)
	}
	if u := auth.node(c); u != nil {
		return auth.admit(c, u.Username, u.Account.Name, u.Permissions)
	}
	for {
		directory := auth.current()
		if directory == nil {
			return (creds.Username == "" || creds.Username == Client) && creds.Password == "" && creds.Token == "" &&
				auth.admit(c, auth.unlisted.Username, auth.unlisted.Account.Name, auth.unlisted.Permissions)
		}
		v := auth.attemptOf(c)
		user, reason := auth.authenticate(directory, c, v)
		if reason != "" {
			auth.refuse(c, v, reason)
			return false
		}
		if !auth.enter(c, directory, login{user: user, visit: v}) {
			continue // the directory has changed; check again
		}
		if user != nil && user.BrokerTeam() != "" {
			return auth.admit(c, user.Name, auth.cfg.Account(user.BrokerTeam()), teamPermissions(user))
		}
		name := auth.unlisted.Username
		if user != nil {
			name = user.Name
		}
		return auth.admit(c, name, auth.unlisted.Account.Name, auth.unlisted.Permissions)
	}
}

// teamPermissions returns the server's permissions for a user in a team's account. The account enforces the rights to
// logs. The permissions of read-only users add an explicit error for each publish, and stop messages between them.
func teamPermissions(user *users.User) *server.Permissions {
	if user.Rights != users.RightsRead {
		return nil
	}
	return &server.Permissions{Publish: &server.SubjectPermission{Allow: []string{"$JS.>", states.WellSubject + "*", jserr.RightsSubject, batch.Subject}}}
}

// User returns the listed user of a connection, or nil. auth may be nil.
func (auth *Authenticator) User(connection uint64) *users.User {
	if auth == nil {
		return nil
	}
	auth.mu.Lock()
	defer auth.mu.Unlock()
	return auth.open[connection].user
}

func (auth *Authenticator) current() *users.Directory {
	auth.mu.Lock()
	defer auth.mu.Unlock()
	return auth.directory
}

// own returns the internal user that the credentials identify, or nil.
func (auth *Authenticator) own(creds *server.ClientOpts) *server.User {
	auth.mu.Lock()
	u := auth.internal[creds.Username]
	auth.mu.Unlock()
	if u == nil || creds.Nkey != "" || subtle.ConstantTimeCompare([]byte(u.Password), []byte(creds.Password)) != 1 {
		return nil
	}
	return u
}

// node returns the user of another node that presents a current key, or nil.
func (auth *Authenticator) node(c server.ClientAuthentication) *server.User {
	creds := c.GetOpts()
	isNodeUser := creds.Username == Link || creds.Username == System
	if !isNodeUser || creds.Nkey != "" {
		return nil
	}
	auth.mu.Lock()
	defer auth.mu.Unlock()
	for _, key := range auth.keys {
		if subtle.ConstantTimeCompare([]byte(Password(key, creds.Username)), []byte(creds.Password)) == 1 {
			auth.track(c.GetID(), login{key: key})
			return auth.internal[creds.Username]
		}
	}
	return nil
}

// Keys returns the current keys, primary first. The caller must not modify them.
func (auth *Authenticator) Keys() [][]byte {
	auth.mu.Lock()
	defer auth.mu.Unlock()
	return auth.keys
}

// SetKeys replaces the keys of other nodes and closes connections that used a removed key. Links reconnect immediately.
func (auth *Authenticator) SetKeys(keys [][]byte) {
	auth.mu.Lock()
	auth.keys = keys
	var out []uint64
	for id, login := range auth.open {
		if login.key != nil && !slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, login.key) }) {
			out = append(out, id)
			delete(auth.open, id)
		}
	}
	auth.mu.Unlock()
	auth.disconnect(out)
}

func (auth *Authenticator) disconnect(ids []uint64) {
	for _, id := range ids {
		_ = auth.cfg.Server().DisconnectClientByID(id) // it may be gone
	}
}

// admit binds a connection to its account.
func (auth *Authenticator) admit(c server.ClientAuthentication, name, account string, perms *server.Permissions) bool {
	to, err := auth.cfg.Server().LookupAccount(account)
	if err != nil {
		auth.cfg.Log.Error("a user cannot connect because its account is missing on this broker", "user", name, "account", account, "error", err)
		private.SendError(c, refusal+"this user's team is not ready on this broker; try again")
		return false
	}
	if c.Kind() == server.LEAF {
		perms = ForLeaf(perms)
	}
	if account == LinkAccount && auth.cfg.LinkConnected != nil {
		auth.reportLink(c)
	}
	c.RegisterUser(&server.User{Username: name, Account: to, Permissions: perms})
	return true
}

func (auth *Authenticator) reportLink(c server.ClientAuthentication) {
	conn, err := private.SocketOf(c)
	if err != nil {
		auth.cfg.Log.Warn("a link keeps the host's congestion control, and its path is not measured", "error", err)
	}
	if conn != nil {
		auth.cfg.LinkConnected(c.GetID(), conn)
	}
}

// refusal starts each error sent to a rejected client. Client libraries match this text.
const refusal = "Authorization Violation: "

func (auth *Authenticator) refuse(c server.ClientAuthentication, v attempt, why string) {
	private.SendError(c, refusal+why)
	auth.mu.Lock()
	defer auth.mu.Unlock()
	if auth.seen.record(v, why) {
		auth.cfg.Log.Warn("a client was refused", "address", v.address, "client", v.client, "user", v.user, "certificate", v.certificate, "reason", why)
	}
}

// enter records a login, unless the directory has changed since it was checked.
func (auth *Authenticator) enter(c server.ClientAuthentication, checked *users.Directory, entered login) bool {
	auth.mu.Lock()
	defer auth.mu.Unlock()
	if auth.directory != checked {
		return false
	}
	if entered.user == nil {
		auth.seen.record(entered.visit, "")
	}
	auth.track(c.GetID(), entered)
	return true
}

// track records an open connection. The caller must hold auth.mu.
func (auth *Authenticator) track(id uint64, entered login) {
	auth.open[id] = entered
	if len(auth.open) > auth.pruneAt {
		auth.prune()
	}
}

// minPruneAt is the minimum number of tracked connections at which closed ones are pruned.
const minPruneAt = 1000

// prune drops closed connections. The caller must hold auth.mu.
func (auth *Authenticator) prune() {
	s := auth.cfg.Server()
	for id := range auth.open {
		if s.GetClient(id) == nil && s.GetLeafNode(id) == nil {
			delete(auth.open, id)
		}
	}
	auth.pruneAt = max(minPruneAt, 2*len(auth.open))
}

// Set replaces the directory and disconnects the clients whose permissions change. They may reconnect with the new
// ones.
func (auth *Authenticator) Set(directory *users.Directory) {
	auth.mu.Lock()
	auth.directory = directory
	var out []uint64
	for id, login := range auth.open {
		if !auth.remainsValid(login, directory) {
			out = append(out, id) // kept in open: forwarded needs it until the connection is gone
		}
	}
	auth.mu.Unlock()
	auth.disconnect(out)
}

// remainsValid reports whether a connection would get the same permissions again.
func (auth *Authenticator) remainsValid(in login, directory *users.Directory) bool {
	if in.key != nil {
		return true
	}
	if in.user == nil {
		user, reason := auth.byCertificate(directory, in.visit)
		return user == nil && reason == ""
	}
	if in.visit.user == "" && in.visit.isUntrusted(directory) { // a certificate login through a gateway that is no longer trusted
		return false
	}
	current, listed := directory.User(in.user.Name)
	current.Admin = in.user.Admin // Admin applies only to operations
	return listed && current == *in.user
}
