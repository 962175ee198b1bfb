package logins

import (
	"crypto/x509"
	"net"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/access"
	"geomq/geo/users"
)

// prove finds out who connects: nil is one of the unlisted. no says why somebody is refused, the same to who
// has a wrong name and to who has a wrong password.
func prove(d *users.Directory, c server.ClientAuthentication) (user *users.User, no string) {
	shown := c.GetOpts()
	nameless := shown.Username == "" || shown.Username == access.Client
	switch {
	case shown.Nkey != "":
		if user = d.BySignature(shown.Nkey, string(c.GetNonce()), shown.Sig); user == nil {
			no = "no user has this nkey"
		}
	case !nameless || shown.Password != "" || shown.Token != "":
		if user = d.ByPassword(shown.Username, shown.Password); user == nil {
			no = "no user has this name and password"
		}
	default:
		if user = d.ByCertificate(certificate(c)); user == nil && d.RefusesUnlisted() {
			no = "only users who are listed may connect"
		}
	}
	return user, no
}

// certificate is what the client has shown and an authority has signed, or nil.
func certificate(c server.ClientAuthentication) *x509.Certificate {
	state := c.GetTLSConnectionState()
	if state == nil || len(state.VerifiedChains) == 0 {
		return nil
	}
	return state.VerifiedChains[0][0]
}

func visitOf(c server.ClientAuthentication) visit {
	shown := c.GetOpts()
	v := visit{client: shown.Name, user: shown.Username, shown: certificate(c)}
	if shown.Nkey != "" {
		v.user = shown.Nkey
	}
	if v.user == access.Client {
		v.user = ""
	}
	if v.shown != nil {
		v.certificate = v.shown.Subject.String()
	}
	if at := c.RemoteAddress(); at != nil {
		v.address, _, _ = net.SplitHostPort(at.String())
	}
	return v
}
