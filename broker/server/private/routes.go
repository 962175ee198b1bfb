package private

import (
	"crypto/tls"

	"github.com/nats-io/nats-server/v2/server"
)

// SetRouteTLS replaces the TLS configuration for a running server's future routes, and keeps the existing routes. The
// public alternative, Server.ReloadOptions, also rebuilds the accounts from the options, without what geomq has added.
func SetRouteTLS(s *server.Server, cfg *tls.Config) {
	opts := *getOptions(s) // the server reads its options without a lock, so they must not change in place
	opts.Cluster.TLSConfig = cfg
	setOptions(s, &opts)
}
