package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo/certs"
)

const (
	dialTimeout = 5 * time.Second
	// With these settings a dead connection is detected in 30 s. The nats.go defaults take four minutes.
	pingInterval  = 10 * time.Second
	maxPingsOut   = 2
	reconnectWait = 100 * time.Millisecond
	// fallbackDelay is how long an address may take to respond before the next one is tried in parallel.
	fallbackDelay = time.Second
)

// Options are NATS connection options.
type Options = []nats.Option

// Secure returns the options that enable TLS. It returns none if cfg is nil: connections then use TLS with the system's
// CAs if the server requires it.
func Secure(cfg *tls.Config) []nats.Option {
	if cfg == nil {
		return nil
	}
	reloadCAs := func(o *nats.Options) error {
		if current := certs.CurrentCAs(cfg); current != nil {
			o.RootCAsCB = current
		}
		return nil
	}
	return []nats.Option{nats.Secure(cfg), reloadCAs}
}

// Login returns the options for password authentication, or none if name is empty. A user in the URL takes precedence.
func Login(name, password string) []nats.Option {
	if name == "" {
		return nil
	}
	return []nats.Option{nats.UserInfo(name, password)}
}

// Connect opens a connection with the settings of geomq's tools. It reconnects indefinitely and does not buffer during
// an outage, so a publish fails immediately instead of arriving late. name is the connection name that the broker
// shows. options override the defaults. The error wraps ErrUnreachable.
func Connect(url, name string, options ...nats.Option) (*nats.Conn, error) {
	all := append([]nats.Option{
		nats.Name(name + nameSuffix),
		nats.Timeout(dialTimeout),
		nats.PingInterval(pingInterval),
		nats.MaxPingsOutstanding(maxPingsOut),
		nats.MaxReconnects(-1),
		nats.ReconnectWait(reconnectWait),
		nats.ReconnectJitter(reconnectWait, reconnectWait),
		nats.ReconnectBufSize(-1),
		// A broker that has just started may reject all clients until its logs are open. By default, nats.go stops
		// reconnecting after the second rejection.
		nats.IgnoreAuthErrorAbort(),
	}, options...)
	nc, err := nats.Connect(url, all...)
	if err != nil {
		if strings.Contains(err.Error(), "Authorization Violation: ") {
			err = refusedLogin{err}
		}
		return nil, fmt.Errorf("%w at %s: %w; %s", ErrUnreachable, redactURL(url), err, connectHint(err))
	}
	return nc, nil
}

// refusedLogin is an authorization error with a reason from the broker. nats.go does not recognize it as
// nats.ErrAuthorization.
type refusedLogin struct{ error }

// Refused reports whether err means that the broker rejected the user, or an anonymous connection.
func Refused(err error) bool { return errors.Is(err, nats.ErrAuthorization) }

// Is matches nats.ErrAuthorization.
func (refusedLogin) Is(target error) bool { return target == nats.ErrAuthorization }

// IsPlaintextBroker reports whether err means that the client requires TLS and the broker does not offer it.
func IsPlaintextBroker(err error) bool { return errors.Is(err, nats.ErrSecureConnWanted) }

// connectHint returns troubleshooting advice for a connection error.
func connectHint(err error) string {
	switch {
	case IsPlaintextBroker(err):
		return "the broker does not use TLS: connect without a certificate and a CA"
	case certs.Refused(err), errors.Is(err, nats.ErrSecureConnRequired):
		return "TLS verification failed: check the client's certificate and CA"
	case errors.Is(err, nats.ErrAuthorization), errors.Is(err, nats.ErrAuthExpired), errors.Is(err, nats.ErrAuthRevoked), errors.Is(err, nats.ErrAccountAuthExpired):
		return "check the user and the password, or the credentials"
	}
	return "is the region up?"
}

// connectContext is like Connect but returns when ctx ends.
func connectContext(ctx context.Context, url, name string, options ...nats.Option) (*nats.Conn, error) {
	done := make(chan struct{})
	var nc *nats.Conn
	var err error
	go func() {
		defer close(done)
		nc, err = Connect(url, name, options...)
	}()
	select {
	case <-done:
		return nc, err
	case <-ctx.Done():
	}
	go func() { // nats.Connect cannot be cancelled, but it times out
		<-done
		if nc != nil {
			nc.Close()
		}
	}()
	return nil, connectTimeoutError(ctx, url)
}

// connectTimeoutError returns the error for a ctx that ended before any broker responded.
func connectTimeoutError(ctx context.Context, url string) error {
	return fmt.Errorf("%w at %s yet: %w", ErrUnreachable, redactURL(url), ctx.Err())
}

// connectionLostError wraps errLost and the connection's last error.
func connectionLostError(nc *nats.Conn) error {
	err := fmt.Errorf("%w: %s", errLost, addressOf(nc))
	if last := nc.LastError(); last != nil {
		err = fmt.Errorf("%w: %w", err, last)
	}
	return err
}

// withLogger returns a non-nil logger, and options that send it the errors that nats.go would write to standard error.
func withLogger(logger *slog.Logger, options []nats.Option) (*slog.Logger, []nats.Option) {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	handler := nats.ErrorHandler(func(nc *nats.Conn, _ *nats.Subscription, err error) {
		logger.Warn("connection error", "address", addressOf(nc), "error", err)
	})
	return logger, append([]nats.Option{handler}, options...)
}

// logReconnect logs the reason for a reconnect: a lost connection as a warning, and each retry at debug level.
func logReconnect(logger *slog.Logger, err error, key, name string) {
	level := slog.LevelDebug
	if errors.Is(err, errLost) || errors.Is(err, nats.ErrConnectionClosed) {
		level = slog.LevelWarn
	}
	logger.Log(context.Background(), level, "connection to the region lost, reconnecting", key, name, "error", err)
}

// addresses splits a comma-separated URL.
func addresses(url string) (all []string) {
	for address := range strings.SplitSeq(url, ",") {
		all = append(all, strings.TrimSpace(address))
	}
	return all
}

// addressOf returns the redacted address of nc, even after it is closed.
func addressOf(nc *nats.Conn) string { return redactURL(strings.Join(nc.Opts.Servers, ",")) }

// redactURL removes users and passwords from url.
func redactURL(url string) string {
	all := addresses(url)
	for i, address := range all {
		if at := strings.LastIndexByte(address, '@'); at >= 0 {
			scheme, _, found := strings.Cut(address[:at], "://")
			all[i] = address[at+1:]
			if found {
				all[i] = scheme + "://" + all[i]
			}
		}
	}
	return strings.Join(all, ",")
}

// connectAny tries the addresses of url in order and connects to the first that responds. The connection does not
// reconnect, and it closes if the broker stalls.
func connectAny(ctx context.Context, url, name string, options []nats.Option) (nc *nats.Conn, address string, err error) {
	type answer struct {
		nc      *nats.Conn
		address string
		err     error
	}
	trying, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan answer)
	try := func(address string) {
		own := append([]nats.Option{nats.NoReconnect()}, options...)
		nc, err := connectContext(trying, address, name, new(liveness).options(own)...)
		select {
		case answers <- answer{nc, address, err}:
		case <-trying.Done(): // another address was faster
			if nc != nil {
				nc.Close()
			}
		}
	}
	left := addresses(url)
	var failed []error
	for want := len(left); len(failed) < want; {
		var late <-chan time.Time
		if len(left) > 0 {
			go try(left[0])
			left, late = left[1:], time.After(fallbackDelay)
		}
		select {
		case a := <-answers:
			if a.err == nil {
				return a.nc, a.address, nil
			}
			failed = append(failed, a.err)
		case <-late:
		case <-ctx.Done():
			return nil, "", connectTimeoutError(ctx, url)
		}
	}
	return nil, "", errors.Join(failed...)
}

// nameSuffix ends the name of each connection. Without it, a broker of 0.5.0 would take a consumer for one that cannot read
// the header Geomq-Offset, and store new entries without that header.
const nameSuffix = " (plain)"
