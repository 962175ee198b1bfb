package embedded

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/geo/sleep"
)

const (
	// namesakePatience is for how long a server of our name may still be on its way to its
	// end, and namesakePause lies between two looks.
	namesakePatience = 5 * time.Second
	namesakePause    = 500 * time.Millisecond
	// dialPatience bounds one connection to a neighbour, up to what it says first, and
	// neighbourPatience all that is asked of it. All are in one region, on machines that may be busy.
	dialPatience      = 2 * time.Second
	neighbourPatience = 5 * time.Second
)

// AwaitSoleName returns when the cluster has no other server of this broker's name. The
// others refuse a second one, which goes on trying, and JetStream at the first suffers from
// that. Who can't find out starts all the same: the name is then mostly its own.
func (c Config) AwaitSoleName(ctx context.Context) error {
	if !c.Clustered() {
		return nil
	}
	var since time.Time // when one was first heard of
	for ; ctx.Err() == nil; sleep.For(ctx, namesakePause) {
		named, known := c.HasNamesake(ctx)
		switch {
		case !named && (known || since.IsZero()):
			return ctx.Err()
		case since.IsZero():
			since = time.Now()
		case time.Since(since) > namesakePatience:
			return &NameInUseError{Name: c.Name, Cluster: c.Cluster}
		}
	}
	return ctx.Err()
}

// HasNamesake tells whether a neighbour knows of a live server of this broker's name. That is
// not known where those that are there don't answer in time.
func (c Config) HasNamesake(ctx context.Context) (named, known bool) {
	ctx, cancel := context.WithTimeout(ctx, neighbourPatience)
	defer cancel()
	type answer struct {
		named bool
		err   error
	}
	says := make(chan answer, len(c.Routes))
	for _, route := range c.Routes {
		go func() {
			named, err := c.isNamed(ctx, route)
			says <- answer{named, err}
		}()
	}
	silent := false
	for range c.Routes {
		a := <-says
		named, known = named || a.named, known || a.err == nil
		silent = silent || a.err != nil && !errors.Is(a.err, syscall.ECONNREFUSED)
	}
	return named, known || !silent
}

// isNamed asks the neighbour that takes routes at an address. The error says why it can't be
// asked, as one that is to speak TLS and doesn't yet.
func (c Config) isNamed(ctx context.Context, route string) (bool, error) {
	greeting, err := c.greeting(ctx, route)
	if err != nil || greeting.Name == c.Name {
		return err == nil, err
	}
	err = fmt.Errorf("%w: %s tells no address for clients", ErrStart, greeting.Name)
	for _, address := range greeting.ClientConnectURLs {
		var conn *nats.Conn
		if conn, err = c.visit(ctx, address); err == nil {
			defer conn.Close()
			return c.answers(ctx, conn)
		}
	}
	return false, err
}

// visit connects to a neighbour at one of its addresses, of which some may lead nowhere
// from here.
func (c Config) visit(ctx context.Context, address string) (*nats.Conn, error) {
	end, _ := ctx.Deadline()
	patience := min(dialPatience, time.Until(end))
	if patience <= 0 {
		return nil, context.DeadlineExceeded
	}
	var secure *tls.Config
	if c.Identity != nil {
		secure = c.Identity.Client()
	}
	return nats.Connect(address, Secure(secure), nats.UserInfo(access.System, access.Password(c.Shown, access.System)),
		nats.Name("geomq "+c.Name+" looks for others of its name"), nats.Timeout(patience), nats.NoReconnect())
}

// greeting is what a server says first to who opens a route to it.
func (c Config) greeting(ctx context.Context, route string) (info server.Info, err error) {
	ctx, cancel := context.WithTimeout(ctx, dialPatience)
	defer cancel()
	var conn net.Conn
	if c.Identity == nil {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", route)
	} else {
		conn, err = (&tls.Dialer{Config: c.Identity.Peers()}).DialContext(ctx, "tcp", route)
	}
	if err != nil {
		return info, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	line, err := bufio.NewReader(conn).ReadBytes('\n')
	if err != nil {
		return info, err
	}
	text, ok := bytes.CutPrefix(line, []byte("INFO "))
	if !ok {
		return info, fmt.Errorf("%w: %s takes no routes", ErrStart, route)
	}
	return info, json.Unmarshal(text, &info)
}

// answers tells whether a server of this broker's name does, wherever it is in the cluster. Whether
// there is a route to one the neighbour says, so that nobody takes a busy machine's silence for a no. A route
// outlives a machine that lost its power.
func (c Config) answers(ctx context.Context, conn *nats.Conn) (bool, error) {
	if conn.ConnectedServerName() == c.Name {
		return true, nil
	}
	answer, err := conn.RequestWithContext(ctx, "$SYS.REQ.SERVER."+conn.ConnectedServerId()+".ROUTEZ", nil)
	if err != nil {
		return false, err
	}
	var known struct{ Data server.Routez }
	if err := json.Unmarshal(answer.Data, &known); err != nil {
		return false, err
	}
	if !slices.ContainsFunc(known.Data.Routes, func(r *server.RouteInfo) bool { return r.RemoteName == c.Name }) {
		return false, nil
	}
	question, _ := json.Marshal(server.EventFilterOptions{Name: c.Name, Cluster: c.Cluster, ExactMatch: true}) // can't fail
	_, err = conn.RequestWithContext(ctx, "$SYS.REQ.SERVER.PING", question)
	return err == nil, err
}
