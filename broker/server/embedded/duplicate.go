package embedded

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/internal/sys"
)

const (
	// duplicateTimeout is how long a server of the same name may take to exit, and duplicateInterval is the time
	// between checks.
	duplicateTimeout  = 5 * time.Second
	duplicateInterval = 500 * time.Millisecond
	// dialTimeout limits one connection to a peer up to its INFO line, and peerTimeout the whole query. Peers are in
	// the same region, but may be busy.
	dialTimeout = 2 * time.Second
	peerTimeout = 5 * time.Second
)

// AwaitUniqueName waits until the cluster has no other server of this broker's name. Peers reject a duplicate, whose
// retries disrupt JetStream on the original. If the peers cannot be queried, the name is assumed to be unique.
func (c Config) AwaitUniqueName(ctx context.Context) error {
	if !c.Clustered() {
		return nil
	}
	var since time.Time // when a duplicate was first seen
	for ; ctx.Err() == nil; sys.Sleep(ctx, duplicateInterval) {
		named, known := c.HasDuplicate(ctx)
		switch {
		case !named && (known || since.IsZero()):
			return ctx.Err()
		case since.IsZero():
			since = time.Now()
		case time.Since(since) > duplicateTimeout:
			return &NameInUseError{Name: c.Name, Cluster: c.Cluster}
		}
	}
	return ctx.Err()
}

// HasDuplicate reports whether a peer knows a running server of this broker's name. known is false if the reachable
// peers do not respond in time.
func (c Config) HasDuplicate(ctx context.Context) (named, known bool) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	type answer struct {
		named bool
		err   error
	}
	results := make(chan answer, len(c.Routes))
	for _, route := range c.Routes {
		go func() {
			named, err := c.isNamed(ctx, route)
			results <- answer{named, err}
		}()
	}
	unreachable := false
	for range c.Routes {
		a := <-results
		named = named || a.named
		if a.err == nil {
			known = true
		} else if !errors.Is(a.err, syscall.ECONNREFUSED) {
			unreachable = true
		}
	}
	return named, known || !unreachable
}

// isNamed queries the peer at a route address. It fails if the peer cannot be queried, for example because it has not
// enabled TLS yet.
func (c Config) isNamed(ctx context.Context, route string) (bool, error) {
	routeInfo, err := c.routeInfo(ctx, route)
	if err != nil || routeInfo.Name == c.Name {
		return err == nil, err
	}
	err = fmt.Errorf("%w: %s advertises no client address", ErrStart, routeInfo.Name)
	for _, address := range routeInfo.ClientConnectURLs {
		var conn *nats.Conn
		if conn, err = c.connectPeer(ctx, address); err == nil {
			defer conn.Close()
			return c.duplicateResponds(ctx, conn)
		}
	}
	return false, err
}

// connectPeer connects to one of a peer's addresses, which may be unreachable from here.
func (c Config) connectPeer(ctx context.Context, address string) (*nats.Conn, error) {
	end, _ := ctx.Deadline()
	timeout := min(dialTimeout, time.Until(end))
	if timeout <= 0 {
		return nil, context.DeadlineExceeded
	}
	var secure *tls.Config
	if c.Identity != nil {
		secure = c.Identity.Client()
	}
	return nats.Connect(address, Secure(secure), nats.UserInfo(access.System, access.Password(c.PresentedKey, access.System)),
		nats.Name("geomq "+c.Name+" looks for others of its name"), nats.Timeout(timeout), nats.NoReconnect())
}

// routeInfo returns the INFO that a server sends on a new route connection.
func (c Config) routeInfo(ctx context.Context, route string) (info server.Info, err error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	_, lines, err := c.peers().Dial(ctx, route)
	if err != nil {
		return info, err
	}
	if !lines.Scan() {
		return info, cmp.Or(lines.Err(), io.EOF)
	}
	text, ok := bytes.CutPrefix(lines.Bytes(), []byte("INFO "))
	if !ok {
		return info, fmt.Errorf("%w: %s does not accept routes", ErrStart, route)
	}
	return info, json.Unmarshal(text, &info)
}

// duplicateResponds reports whether a server of this broker's name responds anywhere in the cluster. It first asks the
// peer for its routes, so that a slow server is not mistaken for an absent one. It then pings the server, because a
// route outlives a machine that has lost power.
func (c Config) duplicateResponds(ctx context.Context, conn *nats.Conn) (bool, error) {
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
	request, _ := json.Marshal(server.EventFilterOptions{Name: c.Name, Cluster: c.Cluster, ExactMatch: true}) // cannot fail
	_, err = conn.RequestWithContext(ctx, "$SYS.REQ.SERVER.PING", request)
	return err == nil, err
}
