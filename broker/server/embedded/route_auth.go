package embedded

import (
	"context"
	"crypto/subtle"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/access"
	"geomq/broker/server/private"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/certs"
)

// routeAuthenticator answers requests for the cluster's secret, and admits the routes of brokers that have it. That keeps
// out a broker whose streams would have other subjects. With TLS, the handshake has already authenticated the peer.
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
	return wire.Peers{Cluster: c.Cluster, Routes: c.Routes, TLS: c.routeTLS()}
}

// routeTLS returns the TLS configuration for both ends of routes, or nil without TLS.
func (c Config) routeTLS() *tls.Config {
	keys := c.Keys
	if keys == nil {
		keys = func() [][]byte { return [][]byte{c.Shared} }
	}
	return c.Identity.Routes(geo.Region(c.Cluster), keys)
}

// checkPeers logs why this broker refuses the certificates of running peers. The node would report that only once it has
// joined the cluster. It returns an error if a peer runs an earlier release and no other peer is acceptable.
func (c Config) checkPeers(ctx context.Context) error {
	if !c.Clustered() || c.Identity == nil {
		return nil
	}
	results := make([]error, len(c.Routes))
	var dialing sync.WaitGroup
	for i, route := range c.Routes {
		dialing.Go(func() { _, results[i] = c.routeInfo(ctx, route) })
	}
	dialing.Wait()

	var outdated []string
	for i, err := range results {
		switch {
		case errors.Is(err, certs.ErrNoEndorsement):
			outdated = append(outdated, c.Routes[i])
		case errors.Is(err, certs.ErrNotBroker), certs.Refused(err) && !c.Optional:
			c.Log.Warn("cannot open a route to a broker of this region", "address", c.Routes[i], "error", err)
		}
	}
	if len(outdated) == 0 || c.Converting || slices.Contains(results, nil) {
		return nil
	}
	return fmt.Errorf("this version cannot share a cluster with 0.5.0 or earlier, which still runs at %s: "+
		"drain the region, stop all its brokers, and then start them with this version", strings.Join(outdated, ", "))
}
