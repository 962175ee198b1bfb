package embedded

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
)

// Connect opens a connection as an internal user. It reconnects until the caller closes it.
func (e *Server) Connect(user string) (*nats.Conn, error) {
	conn, err := connect(e.LocalURL(), Secure(e.LocalTLS()), nats.IgnoreDiscoveredServers(),
		nats.UserInfo(user, access.Password(e.cfg.Secret, user)), nats.Name("geomq "+user+" "+e.cfg.Name),
		nats.CustomInboxPrefix(jsapi.InboxPrefix), nats.MaxReconnects(-1), nats.ReconnectWait(100*time.Millisecond),
		nats.Timeout(jsapi.StartTimeout), // the server shares this process, and is slow on a busy machine
		nats.ReconnectJitter(0, 0), nats.PingInterval(5*time.Second), nats.ErrorHandler(e.connectionError))
	if err != nil {
		return nil, fmt.Errorf("%w: connect as %s: %w", ErrStart, user, err)
	}
	return conn, nil
}

// maxLogins limits the attempts of connect.
const maxLogins = 5

// connect is like nats.Connect, but retries if the server ends the login. It does so if this process stalls for longer
// than the server waits for credentials.
func connect(url string, options ...nats.Option) (*nats.Conn, error) {
	for attempt := 1; ; attempt++ {
		conn, err := nats.Connect(url, options...)
		disconnected := errors.Is(err, io.EOF) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)
		timedOut := err != nil && strings.Contains(err.Error(), "Authentication Timeout")
		ended := disconnected || timedOut
		if !ended || attempt == maxLogins {
			return conn, err
		}
	}
}

// connectionError logs asynchronous errors at debug level, because every write fails during a restart.
func (e *Server) connectionError(_ *nats.Conn, _ *nats.Subscription, err error) {
	e.cfg.Log.Debug("error on a connection to this region's server", "server", e.cfg.Name, "error", err)
}

// connected waits until the server has restored the connection's subscriptions. It returns jsapi.ErrNotYet if conn has
// not reconnected.
func connected(conn *nats.Conn) error {
	if !conn.IsConnected() {
		return fmt.Errorf("%w: an internal connection has not reconnected", jsapi.ErrNotYet)
	}
	if err := conn.FlushTimeout(time.Second); err != nil {
		return fmt.Errorf("%w: %w", jsapi.ErrNotYet, err)
	}
	return nil
}

// Dial opens a data-path connection as the agent. The caller must close it.
func (e *Server) Dial(ctx context.Context, name string) (*wire.Conn, error) {
	cfg := e.Wire()
	cfg.Name = name
	return wire.Dial(ctx, cfg)
}

// Wire returns the configuration for connecting as the agent.
func (e *Server) Wire() wire.Config {
	return wire.Config{
		URL: e.LocalURL(), User: access.Agent, Password: access.Password(e.cfg.Secret, access.Agent), TLS: e.LocalTLS(), Log: e.cfg.Log,
	}
}
