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
	"geomq/geo/entry"
)

const (
	dialTimeout = 5 * time.Second
	// A default NATS client notices a dead path after four minutes; with these
	// it takes half a minute.
	pingInterval  = 10 * time.Second
	maxPingsOut   = 2
	reconnectWait = 100 * time.Millisecond
	// addressPatience is how long an address may take to answer before the next one is
	// tried as well.
	addressPatience = time.Second
)

// Options are how connections are made.
type Options = []nats.Option

// Secure are the options by which connections speak TLS; none where cfg is nil, since those
// to servers that want it do so by themselves, and trust the system's authorities.
func Secure(cfg *tls.Config) []nats.Option {
	if cfg == nil {
		return nil
	}
	return []nats.Option{nats.Secure(cfg)}
}

// Login are the options by which connections log in as a user with a password; none where name is empty. A
// URL's own user comes first.
func Login(name, password string) []nats.Option {
	if name == "" {
		return nil
	}
	return []nats.Option{nats.UserInfo(name, password)}
}

// Connect opens a connection the way geomq's tools use them: it comes back for
// ever after an outage, and nothing is buffered during one, so that a publish
// fails at once instead of arriving at some later time. name is what the broker
// shows for it; options come last and win. The error wraps ErrUnreachable.
func Connect(url, name string, options ...nats.Option) (*nats.Conn, error) {
	all := append([]nats.Option{
		nats.Name(name + entry.PlainReader),
		nats.Timeout(dialTimeout),
		nats.PingInterval(pingInterval),
		nats.MaxPingsOutstanding(maxPingsOut),
		nats.MaxReconnects(-1),
		nats.ReconnectWait(reconnectWait),
		nats.ReconnectJitter(reconnectWait, reconnectWait),
		nats.ReconnectBufSize(-1),
		// A broker that has just started may let nobody in until its logs are
		// open; nats.go would give up at the second refusal.
		nats.IgnoreAuthErrorAbort(),
	}, options...)
	nc, err := nats.Connect(url, all...)
	if err != nil {
		if strings.Contains(err.Error(), "Authorization Violation: ") {
			err = refusedLogin{err}
		}
		return nil, fmt.Errorf("%w at %s: %w; %s", ErrUnreachable, shown(url), err, whyNot(err))
	}
	return nc, nil
}

// refusedLogin is nats.ErrAuthorization with the reason that a broker has given, which nats.go doesn't take for one.
type refusedLogin struct{ error }

// Refused tells whether a broker did not let in who connected as that user, or as none.
func Refused(err error) bool { return errors.Is(err, nats.ErrAuthorization) }

// Is matches nats.ErrAuthorization.
func (refusedLogin) Is(target error) bool { return target == nats.ErrAuthorization }

// SpeaksNoTLS tells whether a broker has no certificate, and the program insists on one.
func SpeaksNoTLS(err error) bool { return errors.Is(err, nats.ErrSecureConnWanted) }

// whyNot is what to look at where nobody answers, or nobody lets the program in.
func whyNot(err error) string {
	switch {
	case SpeaksNoTLS(err):
		return "the broker speaks no TLS: connect without a certificate and an authority"
	case certs.Refused(err), errors.Is(err, nats.ErrSecureConnRequired):
		return "broker and program don't trust each other: check the certificate and the authority that the program was given"
	case errors.Is(err, nats.ErrAuthorization), errors.Is(err, nats.ErrAuthExpired), errors.Is(err, nats.ErrAuthRevoked), errors.Is(err, nats.ErrAccountAuthExpired):
		return "check the user and the password, or the credentials"
	}
	return "is the region up?"
}

// reach is Connect that ends with ctx.
func reach(ctx context.Context, url, name string, options ...nats.Option) (*nats.Conn, error) {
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
	go func() { // nats.go can't be interrupted, and gives up by itself
		if <-done; nc != nil {
			nc.Close()
		}
	}()
	return nil, notYet(ctx, url)
}

// notYet says that ctx ended before anybody answered.
func notYet(ctx context.Context, url string) error {
	return fmt.Errorf("%w at %s yet: %w", ErrUnreachable, shown(url), ctx.Err())
}

// lostFrom is errLost with what is known of why.
func lostFrom(nc *nats.Conn) error {
	err := fmt.Errorf("%w: %s", errLost, addressOf(nc))
	if last := nc.LastError(); last != nil {
		err = fmt.Errorf("%w: %w", err, last)
	}
	return err
}

// logging is a Logger that isn't nil, and options by which it hears what nats.go would write to the standard error.
func logging(logger *slog.Logger, options []nats.Option) (*slog.Logger, []nats.Option) {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	heard := nats.ErrorHandler(func(nc *nats.Conn, _ *nats.Subscription, err error) {
		logger.Warn("a connection has trouble", "address", addressOf(nc), "error", err)
	})
	return logger, append([]nats.Option{heard}, options...)
}

// noteLoss logs why another connection is opened: once as a loss, and not each try.
func noteLoss(logger *slog.Logger, err error, key, name string) {
	level := slog.LevelDebug
	if errors.Is(err, errLost) || errors.Is(err, nats.ErrConnectionClosed) {
		level = slog.LevelWarn
	}
	logger.Log(context.Background(), level, "a region is lost, opening a connection again", key, name, "error", err)
}

// addresses are those of a URL that names several.
func addresses(url string) (all []string) {
	for address := range strings.SplitSeq(url, ",") {
		all = append(all, strings.TrimSpace(address))
	}
	return all
}

// addressOf is where a connection leads, or led.
func addressOf(nc *nats.Conn) string { return shown(strings.Join(nc.Opts.Servers, ",")) }

// shown is url without users and passwords.
func shown(url string) string {
	all := addresses(url)
	for i, address := range all {
		if at := strings.LastIndexByte(address, '@'); at >= 0 {
			scheme, _, found := strings.Cut(address[:at], "://")
			if all[i] = address[at+1:]; found {
				all[i] = scheme + "://" + all[i]
			}
		}
	}
	return strings.Join(all, ",")
}

// reachAny connects to the first address of url that answers, in their order. The
// connection is never opened again by itself, and ends when the broker stands still.
func reachAny(ctx context.Context, url, name string, options []nats.Option) (nc *nats.Conn, address string, err error) {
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
		nc, err := reach(trying, address, name, new(pulse).pulsing(own)...)
		select {
		case answers <- answer{nc, address, err}:
		case <-trying.Done(): // another one was faster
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
			left, late = left[1:], time.After(addressPatience)
		}
		select {
		case a := <-answers:
			if a.err == nil {
				return a.nc, a.address, nil
			}
			failed = append(failed, a.err)
		case <-late:
		case <-ctx.Done():
			return nil, "", notYet(ctx, url)
		}
	}
	return nil, "", errors.Join(failed...)
}
