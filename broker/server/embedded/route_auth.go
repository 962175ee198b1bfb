package embedded

import (
	"crypto/subtle"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/access"
	"geomq/broker/server/private"
	"geomq/broker/server/wire"
)

// routeAuthenticator admits the routes of a cluster's brokers, and answers requests for their secret.
type routeAuthenticator struct{ cfg Config }

// Check implements server.Authentication.
func (a *routeAuthenticator) Check(c server.ClientAuthentication) bool {
	opts := c.GetOpts()
	if opts.Username == wire.SecretUser {
		if key := a.cfg.SharingKey(); key != nil {
			private.SendError(c, a.cfg.peers().SecretReply(key, a.cfg.Shared))
		}
		return false
	}
	password := access.Password(a.cfg.Shared, access.Route)
	return opts.Username == access.Route && subtle.ConstantTimeCompare([]byte(opts.Password), []byte(password)) == 1
}

// isSecretRequest reports whether a line of the server's log is about the refused route of wire.SecretUser.
func isSecretRequest(args []any) bool {
	return len(args) == 2 && args[0] == server.ErrAuthentication && args[1] == `User "`+wire.SecretUser+`"`
}

func (c Config) peers() wire.Peers {
	return wire.Peers{Cluster: c.Cluster, Routes: c.Routes, Identity: c.Identity}
}
