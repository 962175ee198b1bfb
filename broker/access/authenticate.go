package access

import (
	"crypto/subtle"
	"net"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo/users"
)

// authenticate returns the connecting user, or nil for an unlisted client. A non-empty reason rejects the client. It is
// the same for a wrong name and a wrong password.
func (auth *Authenticator) authenticate(d *users.Directory, c server.ClientAuthentication, v attempt) (user *users.User, reason string) {
	creds := c.GetOpts()
	nameless := creds.Username == "" || creds.Username == Client
	switch {
	case creds.Nkey != "":
		if user = d.BySignature(creds.Nkey, string(c.GetNonce()), creds.Sig); user == nil {
			reason = "no user has this nkey"
		}
	case len(auth.cfg.LocalSecret) > 0 && subtle.ConstantTimeCompare([]byte(creds.Password), []byte(LocalPassword(auth.cfg.LocalSecret, creds.Username))) == 1:
		listed, ok := d.User(creds.Username)
		if !ok {
			return nil, "the users file does not list this user"
		}
		user = &listed
	case !nameless || creds.Password != "" || creds.Token != "":
		if user = d.ByPassword(creds.Username, creds.Password); user == nil {
			reason = "no user has this name and password"
		}
	default:
		user, reason = auth.byCertificate(d, v)
	}
	if user != nil && user.Rights == users.RightsNone {
		return nil, "this user may not connect to brokers (rights: none in the users file)"
	}
	return user, reason
}

// byCertificate authenticates a client without a password or an nkey.
func (auth *Authenticator) byCertificate(d *users.Directory, v attempt) (user *users.User, reason string) {
	user = d.BySubject(v.certificate)
	if v.isUntrusted(d) {
		// Either certificate may be the client's: the statement is from a standalone gateway, or from the client itself.
		// Treating the client as unlisted is safe unless that would lift a restriction.
		if restricted(user) || (user != nil && d.RefusesUnlisted()) {
			return nil, "a standalone gateway that terminates TLS cannot forward a certificate login unless its user has forwards_logins; use a password or an nkey, or remove tls.cert from the gateway"
		}
		if peer := d.BySubject(v.peer); restricted(peer) && !d.RefusesUnlisted() {
			return nil, "the backend_cert of the gateway belongs to the restricted user " + peer.Name + "; use a password or an nkey, or give the gateway an unlisted backend_cert"
		}
		user = nil
	}
	switch {
	case user != nil:
		return user, ""
	case d.RefusesUnlisted():
		return nil, "only listed users may connect"
	case v.forwarded != nil && v.certificate == "" && auth.cfg.RequireCertificate:
		return nil, "this broker requires a certificate and the gateway received none; present one and set tls.client_ca at the gateway, or use a password or an nkey"
	}
	return nil, ""
}

// isUntrusted reports whether the client's certificate is known only from a statement that any client could have sent.
func (a attempt) isUntrusted(d *users.Directory) bool {
	return a.forwarded != nil && !a.forwarded.Trusted && !d.ForwardsLogins(a.peer)
}

func restricted(u *users.User) bool { return u != nil && !u.Unrestricted() }

// attemptOf describes the client of a connection.
func (auth *Authenticator) attemptOf(c server.ClientAuthentication) attempt {
	creds := c.GetOpts()
	v := attempt{client: creds.Name, user: creds.Username}
	if creds.Nkey != "" {
		v.user = creds.Nkey
	}
	if v.user == Client {
		v.user = ""
	}
	if state := c.GetTLSConnectionState(); state != nil && len(state.VerifiedChains) > 0 {
		v.peer = state.VerifiedChains[0][0].Subject.String()
	}
	v.certificate = v.peer
	if v.forwarded = auth.forwarded(c); v.forwarded != nil {
		v.certificate = v.forwarded.Subject
	}
	if at := c.RemoteAddress(); at != nil {
		v.address, _, _ = net.SplitHostPort(at.String())
	}
	return v
}

// forwarded returns a gateway's statement about the client, or nil if there is none. A client may send CONNECT again, and
// gateways rewrite only the first, so the first statement holds for the life of the connection.
func (auth *Authenticator) forwarded(c server.ClientAuthentication) *users.Forwarded {
	id := c.GetID()
	text := c.GetOpts().ProxySig
	nonce := string(c.GetNonce())
	auth.mu.Lock()
	defer auth.mu.Unlock()
	if first := auth.open[id].visit.forwarded; first != nil || text == "" {
		return first
	}
	statement := users.ParseForwarded(text, nonce, auth.keys)
	return &statement
}
