package gateway

import "errors"

var (
	// ErrConfig is returned by New for an invalid configuration.
	ErrConfig = errors.New("gateway configuration")
	// ErrBackend is returned by ParseBackend and CheckBackends for an invalid or duplicate backend.
	ErrBackend = errors.New("not a backend")
	// ErrProtocol means that a peer does not speak the NATS protocol. The gateway closes and counts such connections.
	ErrProtocol = errors.New("not the NATS protocol")
	// errNoBackend means that no backend became available in time.
	errNoBackend = errors.New("no backend is available")
	// errEnded means that the gateway closed the session on purpose.
	errEnded = errors.New("closed by the gateway")
)
