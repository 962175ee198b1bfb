package reach

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/gossip"
)

// Patience is how long a port may take to answer. Somebody who waits for a node that tries ports needs
// more.
const Patience = 2 * time.Second

// longestInfo is more than a NATS server says of itself.
const longestInfo = 64 << 10

// Prober tries ports for a node.
type Prober struct {
	// Own are the node's ports.
	Own admin.Ports
	// TLS is how others are spoken to; nil: in clear.
	TLS *tls.Config
	// Key encrypts gossip, and Secret is what nodes know each other by.
	Key, Secret []byte
	// Via is where links into a region are dialled instead: link.via.
	Via map[geo.Region]string
}

// Reach implements admin.Reacher.
func (p *Prober) Reach(ctx context.Context, to admin.Ports) admin.Reached {
	return admin.Reached{Tried: p.Try(ctx, to), Ports: p.Own, At: time.Now()}
}

// Try tries all ports of to that are not empty, at the same time.
func (p *Prober) Try(ctx context.Context, to admin.Ports) []admin.Attempt {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	var all []admin.Attempt
	var try []func() error
	add := func(port, address string, how func() error) {
		if address != "" {
			all, try = append(all, admin.Attempt{Port: port, Address: address}), append(try, how)
		}
	}
	server := to
	if via := p.Via[to.Region]; via != "" && to.NATS != "" {
		server = admin.Ports{Region: to.Region, NATS: via} // whichever node of the region is behind it
	}
	add("NATS", strings.TrimPrefix(server.NATS, "nats://"), func() error { return p.nats(ctx, server) })
	add("admin", to.Admin, func() error { return p.admin(ctx, to) })
	add("gossip (TCP)", to.Gossip, func() error { return gossip.Ping(ctx, "tcp", to.Gossip, member(to), p.Key) })
	add("gossip (UDP)", to.Gossip, func() error { return gossip.Ping(ctx, "udp", to.Gossip, member(to), p.Key) })
	var trying sync.WaitGroup
	for i, how := range try {
		trying.Go(func() { all[i].Problem = Problem(how()) })
	}
	trying.Wait()
	return all
}

// member is how gossip calls the process; empty where it isn't known which one it is.
func member(to admin.Ports) string {
	if to.Boot == "" {
		return ""
	}
	return gossip.Member(to.Region, to.Node, to.Boot)
}

// nats reads what a server says of itself to everybody who connects, and looks at its certificate.
func (p *Prober) nats(ctx context.Context, to admin.Ports) error {
	address := strings.TrimPrefix(to.NATS, "nats://")
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })()
	line, err := bufio.NewReader(io.LimitReader(conn, longestInfo)).ReadString('\n')
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	text, isNATS := strings.CutPrefix(line, "INFO ")
	var there info
	if !isNATS || json.Unmarshal([]byte(text), &there) != nil {
		return errors.New("something answers that is no NATS server")
	}
	switch {
	case to.Node != "" && there.Name != to.Node:
		return fmt.Errorf("%.64q answers there", there.Name)
	case p.TLS == nil && there.TLS:
		return errors.New("it wants TLS, and this node speaks in clear: give all nodes certificates")
	case p.TLS == nil || !there.TLS && !there.Offers:
		return nil
	}
	secure := certs.Towards(p.TLS, to.Region)
	secure.ServerName, _, _ = net.SplitHostPort(address)
	return tls.Client(conn, secure).HandshakeContext(ctx)
}

// info is what a NATS server says of itself.
type info struct {
	Name   string `json:"server_name"`
	TLS    bool   `json:"tls_required,omitempty"`
	Offers bool   `json:"tls_available,omitempty"`
}

// Route connects to a port at which a broker expects others of its region.
func (p *Prober) Route(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if p.TLS != nil { // whom it is for is seen at the other ports; without it the broker would log a failure
		secure := p.TLS.Clone()
		secure.InsecureSkipVerify = true
		tls.Client(conn, secure).HandshakeContext(ctx)
	}
	return nil
}

func (p *Prober) admin(ctx context.Context, to admin.Ports) error {
	client, err := admin.Login{Secret: p.Secret}.Client(to.Admin, certs.Towards(p.TLS, to.Region))
	if err != nil {
		return err
	}
	defer client.Close()
	there, err := client.Reach(ctx, admin.Ports{})
	switch {
	case errors.Is(err, admin.ErrNotFound): // a node of an earlier version
		return nil
	case err != nil:
		return err
	case to.Node != "" && (there.Region != to.Region || there.Node != to.Node):
		return fmt.Errorf("%.64q of %.64q answers there", there.Node, there.Region)
	case to.Boot != "" && there.Boot != to.Boot:
		return errors.New("another process of this node answers there")
	}
	return nil
}

// Problem says in a few words why a port, or a node, was not reached.
func Problem(err error) string {
	var timed net.Error
	var unreachable *admin.UnreachableError
	if errors.As(err, &unreachable) && !certs.Refused(err) {
		err = unreachable.Err
	}
	switch {
	case err == nil:
		return ""
	case errors.Is(err, syscall.ECONNREFUSED):
		return "refused: nothing listens there, or a firewall says so"
	case errors.Is(err, gossip.ErrSilent), errors.Is(err, context.DeadlineExceeded), errors.As(err, &timed) && timed.Timeout():
		return "no answer"
	}
	return err.Error()
}
