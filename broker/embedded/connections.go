package embedded

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/jsapi"
	"geomq/broker/wire"
)

// Connect opens a connection as one of our own users, which comes back until whoever asked for it closes it.
func (e *Server) Connect(user string) (*nats.Conn, error) {
	conn, err := nats.Connect(e.LocalURL(), Secure(e.LocalTLS()), nats.IgnoreDiscoveredServers(),
		nats.UserInfo(user, access.Password(e.cfg.Secret, user)), nats.Name("geomq "+user+" "+e.cfg.Name),
		nats.CustomInboxPrefix(jsapi.InboxPrefix), nats.MaxReconnects(-1), nats.ReconnectWait(100*time.Millisecond),
		nats.Timeout(jsapi.StartTimeout), // it is in this process, and as slow as that on a busy machine
		nats.ReconnectJitter(0, 0), nats.PingInterval(5*time.Second), nats.ErrorHandler(e.connectionError))
	if err != nil {
		return nil, fmt.Errorf("%w: connect to it as %s: %w", ErrStart, user, err)
	}
	return conn, nil
}

// connectionError takes what a connection of ours reports beside the calls that
// fail; while the server is started again, that is each write.
func (e *Server) connectionError(_ *nats.Conn, _ *nats.Subscription, err error) {
	e.cfg.Log.Debug("a connection to this region's server had an error", "server", e.cfg.Name, "err", err)
}

// connected returns when the server has taken back what the connection
// subscribed to, errNotYet if it isn't back.
func connected(conn *nats.Conn) error {
	if !conn.IsConnected() {
		return fmt.Errorf("%w: a connection of ours is not back", jsapi.ErrNotYet)
	}
	if err := conn.FlushTimeout(time.Second); err != nil {
		return fmt.Errorf("%w: %w", jsapi.ErrNotYet, err)
	}
	return nil
}

// Dial opens a connection for the data path, as the agent. Whoever dials closes
// it.
func (e *Server) Dial(ctx context.Context, name string) (*wire.Conn, error) {
	cfg := e.Wire()
	cfg.Name = name
	return wire.Dial(ctx, cfg)
}

// Wire is how to connect to the server as the agent.
func (e *Server) Wire() wire.Config {
	return wire.Config{
		URL: e.LocalURL(), User: access.Agent, Password: access.Password(e.cfg.Secret, access.Agent), TLS: e.LocalTLS(), Log: e.cfg.Log,
	}
}
