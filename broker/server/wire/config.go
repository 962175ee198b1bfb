package wire

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"time"
)

// Config configures a connection. Only URL or Dial is required.
type Config struct {
	// URL is nats://host:port, or tls://host:port to require TLS. Its credentials are used if User is empty.
	URL string
	// Dial replaces URL, for example an embedded server's InProcessConn.
	Dial func(ctx context.Context) (net.Conn, error)
	// User and Password, or Token, are sent if not empty.
	User, Password, Token string
	// Name is the connection name that the server displays.
	Name string
	// AnySubject allows publishing to subjects with control characters, which the server accepts
	// from other clients. Characters that delimit the protocol are still rejected.
	AnySubject bool
	// TLS, if set, requires an upgrade to TLS after INFO. If it is nil and the server requires TLS, the system's roots
	// are used.
	TLS *tls.Config
	// Log receives asynchronous events. By default they are discarded.
	Log *slog.Logger
	// OnError receives server errors that do not close the Conn. It is called on the read goroutine, under the same
	// rules as a message handler.
	OnError func(error)

	DialTimeout  time.Duration // limits the whole of Dial; default 10 s
	PingInterval time.Duration // idle time before a PING; three idle intervals close the Conn; default 2 s
	WriteTimeout time.Duration // limits a write of up to 256 KiB; default 10 s
	CloseTimeout time.Duration // limits the final flush in Close; default 2 s
	WriteBuffer  int           // buffered bytes at which publishers block; default 4 MiB
	ReadBuffer   int           // read size under load; grows for larger messages; default 128 KiB
	MaxMessage   int           // limit on incoming headers plus body; default 64 MiB, or max_payload if larger
}

// maxMessageDefault is the largest message that a server accepts under default limits. The current max_payload is no
// bound, because a stream may hold messages stored under a higher one.
const maxMessageDefault = 64 << 20

func (c Config) withDefaults() Config {
	orDuration(&c.DialTimeout, 10*time.Second)
	orDuration(&c.PingInterval, 2*time.Second)
	orDuration(&c.WriteTimeout, 10*time.Second)
	orDuration(&c.CloseTimeout, 2*time.Second)
	orInt(&c.WriteBuffer, 4<<20)
	orInt(&c.ReadBuffer, 128<<10)
	orInt(&c.MaxMessage, maxMessageDefault)
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return c
}

func orDuration(d *time.Duration, def time.Duration) {
	if *d <= 0 {
		*d = def
	}
}

func orInt(n *int, def int) {
	if *n <= 0 {
		*n = def
	}
}

// target is a parsed URL.
type target struct {
	address  string // host:port
	host     string // host name for certificate verification
	tls      bool
	user     string
	password string
}

func parseURL(text string) (target, error) {
	u, err := url.Parse(text)
	if err != nil {
		// The error's text would reveal the password.
		return target{}, fmt.Errorf("%w: the address is not a URL", ErrConfig)
	}
	if (u.Scheme != "nats" && u.Scheme != "tls") || u.Hostname() == "" {
		return target{}, fmt.Errorf("%w: %q is not nats://host:port", ErrConfig, u.Redacted())
	}
	port := u.Port()
	if port == "" {
		port = "4222"
	}
	t := target{address: net.JoinHostPort(u.Hostname(), port), host: u.Hostname(), tls: u.Scheme == "tls"}
	if u.User != nil {
		t.user = u.User.Username()
		t.password, _ = u.User.Password()
	}
	return t, nil
}
