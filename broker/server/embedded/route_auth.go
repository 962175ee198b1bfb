package embedded

import (
	"context"
	"crypto/subtle"
	"crypto/tls"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/access"
	"geomq/broker/server/private"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/certs"
)

// routeAuthenticator answers requests for the cluster's secret, and admits the routes of brokers that have it. That keeps
// out a broker whose queues would have other subjects. With TLS, the handshake has already authenticated the peer.
type routeAuthenticator struct {
	cfg Config
	// warnedAt is when a route of an earlier release was last reported, in Unix nanoseconds.
	warnedAt atomic.Int64
}

// outdatedInterval is the time between two warnings about the routes of an earlier release, which retries every second.
const outdatedInterval = 10 * time.Second

// Check implements server.Authentication.
func (a *routeAuthenticator) Check(c server.ClientAuthentication) bool {
	opts := c.GetOpts()
	if opts.Username == wire.SecretUser && a.cfg.SharingKey != nil {
		if key := a.cfg.SharingKey(); key != nil {
			private.SendError(c, a.cfg.peers().SecretReply(key, a.cfg.Shared))
		}
		return false
	}
	if opts.Username == access.OutdatedRoute {
		if now := time.Now(); now.Sub(time.Unix(0, a.warnedAt.Load())) > outdatedInterval {
			a.warnedAt.Store(now.UnixNano())
			a.cfg.reportOutdated(c.RemoteAddress().String())
		}
		return false
	}
	password := access.Password(a.cfg.Shared, access.Route)
	return opts.Username == access.Route && subtle.ConstantTimeCompare([]byte(opts.Password), []byte(password)) == 1
}

// isExpectedRefusal reports whether a line of the server's log is about a refused route of wire.SecretUser or an earlier release.
func isExpectedRefusal(args []any) bool {
	if len(args) != 2 || args[0] != server.ErrAuthentication {
		return false
	}
	return args[1] == `User "`+wire.SecretUser+`"` || args[1] == `User "`+access.OutdatedRoute+`"`
}

// reportOutdated explains why this broker has no route to a peer.
func (c Config) reportOutdated(address string) {
	c.Log.Warn("this release cannot share a cluster with 0.5.0 or earlier, which still runs on another broker of the region: "+
		"drain the region, stop all its brokers, and start them with this release", "address", address)
	if c.Outdated != nil {
		c.Outdated()
	}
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
// joined the cluster.
func (c Config) checkPeers(ctx context.Context) {
	if !c.Clustered() || c.Identity == nil {
		return
	}
	results := make([]error, len(c.Routes))
	var dialing sync.WaitGroup
	for i, route := range c.Routes {
		dialing.Go(func() { _, results[i] = c.routeInfo(ctx, route) })
	}
	dialing.Wait()

	for i, err := range results {
		switch {
		case errors.Is(err, certs.ErrNoEndorsement):
			c.reportOutdated(c.Routes[i])
		case errors.Is(err, certs.ErrNotBroker), certs.Refused(err) && !c.Optional:
			c.Log.Warn("cannot open a route to a broker of this region", "address", c.Routes[i], "error", err)
		}
	}
}
