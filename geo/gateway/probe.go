package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"geomq/internal/sys"
)

// prober checks the liveness of one backend over a persistent connection.
type prober struct {
	backend  Backend
	dialer   dialer
	interval time.Duration
	report   func(Event)
}

// run probes until ctx is cancelled.
func (p *prober) run(ctx context.Context) {
	for ctx.Err() == nil {
		began := time.Now()
		f, err := p.dialer.dial(ctx, p.backend)
		switch {
		case ctx.Err() != nil:
		case refused(err):
			p.report(Refused{Backend: p.backend.Name, Why: "connection refused at " + p.backend.NATS})
		case err != nil:
			p.report(Missed{Backend: p.backend.Name, Why: err.Error()})
		default:
			p.answered(f.took, f.info.LameDuck)
			p.pingLoop(ctx, f)
		}
		if f != nil {
			f.tcp.Close()
		}
		sys.Sleep(ctx, p.interval-time.Since(began))
	}
}

func (p *prober) answered(rtt time.Duration, leaving bool) {
	p.report(Answered{Backend: p.backend.Name, RoundTrip: rtt, Leaving: leaving})
}

// pingLoop pings over one connection until it fails; run then reconnects to find out whether the backend is down. It
// returns at once if the server requires credentials that the gateway lacks, in which case the INFO line serves as the
// probe.
func (p *prober) pingLoop(ctx context.Context, f *backendConn) {
	needsLogin := f.info.AuthRequired && p.backend.anonymous()
	if f.needsCert || needsLogin {
		return
	}
	stop := context.AfterFunc(ctx, func() { f.tcp.Close() })
	defer stop()
	probeConn := &probeConn{conn: f.stream, lines: f.lines, leaving: f.info.LameDuck}
	if probeConn.write(p.connect(), p.dialer.timeout) != nil {
		return
	}
	for ctx.Err() == nil {
		began := time.Now()
		if probeConn.write([]byte("PING\r\n"), p.dialer.timeout) != nil || probeConn.await(began.Add(2*p.interval)) != nil {
			return
		}
		p.answered(time.Since(began), probeConn.leaving)
		if probeConn.listen(began.Add(p.interval), func() { p.answered(0, true) }) != nil {
			return
		}
	}
}

// anonymous reports whether the gateway has no credentials for b.
func (b Backend) anonymous() bool { return b.User == "" && b.Token == "" }

// connect returns the probe's CONNECT line.
func (p *prober) connect() []byte {
	fields := map[string]any{
		"verbose": false, "pedantic": false, "lang": "go", "name": "geomq gateway probe", "protocol": 1,
	}
	switch {
	case p.backend.User != "":
		fields["user"], fields["pass"] = p.backend.User, p.backend.Password
	case p.backend.Token != "":
		fields["auth_token"] = p.backend.Token
	}
	text, err := json.Marshal(fields)
	if err != nil {
		return nil // cannot happen with these types
	}
	return fmt.Appendf(nil, "CONNECT %s\r\n", text)
}

// probeConn is a prober's connection.
type probeConn struct {
	conn    net.Conn
	lines   lines
	leaving bool // the server is in lame duck mode
	pong    bool // received since the last await
}

func (c *probeConn) write(text []byte, timeout time.Duration) error {
	if err := c.conn.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	_, err := c.conn.Write(text)
	return err
}

// await reads until PONG, or fails at the deadline.
func (c *probeConn) await(deadline time.Time) error {
	if err := c.conn.SetReadDeadline(deadline); err != nil {
		return err
	}
	for c.pong = false; !c.pong; {
		if err := c.readLine(); err != nil {
			return err
		}
	}
	return nil
}

// listen reads until the deadline, and then returns nil. Reading detects a broken connection sooner than the next PING
// would. It calls leaving when the server enters lame duck mode.
func (c *probeConn) listen(deadline time.Time, leaving func()) error {
	if err := c.conn.SetReadDeadline(deadline); err != nil {
		return err
	}
	for {
		knew := c.leaving
		err := c.readLine()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		if err != nil {
			return err
		}
		if c.leaving && !knew {
			leaving()
		}
	}
}

// readLine handles one line from the server.
func (c *probeConn) readLine() error {
	line, err := c.lines.next()
	if err != nil {
		return err
	}
	switch text := bytes.TrimSpace(line); {
	case bytes.EqualFold(text, []byte("PONG")):
		c.pong = true
	case bytes.EqualFold(text, []byte("PING")):
		return c.write([]byte("PONG\r\n"), time.Second)
	case bytes.HasPrefix(text, []byte("-ERR")):
		return fmt.Errorf("the server returned %s", excerpt(text))
	default:
		if i, err := parseInfo(line); err == nil {
			c.leaving = i.LameDuck
		}
	}
	return nil
}
