package peers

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

	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/gossip"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
)

// ProbeTimeout limits the probe of one port. A request that makes another node probe needs longer.
const ProbeTimeout = 2 * time.Second

// maxInfoBytes limits a NATS server's INFO line.
const maxInfoBytes = 64 << 10

// Prober probes ports on behalf of a node.
type Prober struct {
	// Own are the node's ports.
	Own api.Ports
	// TLS is the client configuration, or nil for plaintext.
	TLS *tls.Config
	// Key encrypts gossip. Secret authenticates nodes to each other.
	Key, Secret []byte
	// Via overrides the address of links to a region (link.via).
	Via map[geo.Region]string
}

// Reach checks the non-empty addresses of to, and returns Own.
func (p *Prober) Reach(ctx context.Context, to api.Ports) api.Connectivity {
	return api.Connectivity{Tried: p.Try(ctx, to), Ports: p.Own, At: time.Now()}
}

// Try concurrently probes all non-empty ports of to.
func (p *Prober) Try(ctx context.Context, to api.Ports) []api.Attempt {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	var all []api.Attempt
	var try []func() error
	add := func(port, address string, how func() error) {
		if address != "" {
			all, try = append(all, api.Attempt{Port: port, Address: address}), append(try, how)
		}
	}
	server := to
	if via := p.Via[to.Region]; via != "" && to.NATS != "" {
		server = api.Ports{Region: to.Region, NATS: via} // any node of the region may answer
	}
	add("NATS", strings.TrimPrefix(server.NATS, "nats://"), func() error { return p.nats(ctx, server) })
	add("admin", to.Admin, func() error { return p.admin(ctx, to) })
	add("gossip (TCP)", to.Gossip, func() error { return gossip.Ping(ctx, "tcp", to.Gossip, member(to), p.Key) })
	add("gossip (UDP)", to.Gossip, func() error { return gossip.Ping(ctx, "udp", to.Gossip, member(to), p.Key) })
	var trying sync.WaitGroup
	for i, how := range try {
		trying.Go(func() { all[i].Problem = ProbeProblem(how()) })
	}
	trying.Wait()
	return all
}

// member returns the process's gossip name, or "" if its boot ID is unknown.
func member(to api.Ports) string {
	if to.Boot == "" {
		return ""
	}
	return gossip.Member(to.Region, to.Node, to.Boot)
}

// nats reads a server's INFO line and verifies its certificate.
func (p *Prober) nats(ctx context.Context, to api.Ports) error {
	address := strings.TrimPrefix(to.NATS, "nats://")
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })()
	line, err := bufio.NewReader(io.LimitReader(conn, maxInfoBytes)).ReadString('\n')
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	text, isNATS := strings.CutPrefix(line, "INFO ")
	var remote info
	if !isNATS || json.Unmarshal([]byte(text), &remote) != nil {
		return errors.New("the response is not from a NATS server")
	}
	switch {
	case to.Node != "" && remote.Name != to.Node:
		return fmt.Errorf("%.64q responds at that address", remote.Name)
	case p.TLS == nil && remote.TLS:
		return errors.New("it requires TLS, but this node uses plaintext: give all nodes certificates")
	case p.TLS == nil:
		return nil // this node connects in plaintext
	case !remote.TLS && !remote.Offers:
		return nil // the server has no certificate to verify
	}
	secure := certs.ForRegion(p.TLS, to.Region)
	secure.ServerName, _, _ = net.SplitHostPort(address)
	return tls.Client(conn, secure).HandshakeContext(ctx)
}

// info is the INFO line of a NATS server.
type info struct {
	Name   string `json:"server_name"`
	TLS    bool   `json:"tls_required,omitempty"`
	Offers bool   `json:"tls_available,omitempty"`
}

// Route connects to a broker's cluster port.
func (p *Prober) Route(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if p.TLS != nil { // other probes verify the identity; without a handshake the broker would log an error
		secure := p.TLS.Clone()
		secure.InsecureSkipVerify = true
		tls.Client(conn, secure).HandshakeContext(ctx)
	}
	return nil
}

func (p *Prober) admin(ctx context.Context, to api.Ports) error {
	client, err := apiclient.Login{Secret: p.Secret}.Client(to.Admin, certs.ForRegion(p.TLS, to.Region))
	if err != nil {
		return err
	}
	defer client.Close()
	remote, err := client.Reach(ctx, api.Ports{})
	switch {
	case err != nil:
		return err
	case to.Node != "" && (remote.Region != to.Region || remote.Node != to.Node):
		return fmt.Errorf("%.64q of %.64q responds at that address", remote.Node, remote.Region)
	case to.Boot != "" && remote.Boot != to.Boot:
		return errors.New("another process of this node responds at that address")
	}
	return nil
}

// ProbeProblem briefly describes why a port or node was unreachable.
func ProbeProblem(err error) string {
	var timed net.Error
	var unreachable *apiclient.UnreachableError
	if errors.As(err, &unreachable) && !certs.Refused(err) {
		err = unreachable.Err
	}
	switch {
	case err == nil:
		return ""
	case errors.Is(err, syscall.ECONNREFUSED):
		return "refused: nothing is listening, or a firewall rejects it"
	case errors.Is(err, gossip.ErrSilent), errors.Is(err, context.DeadlineExceeded), errors.As(err, &timed) && timed.Timeout():
		return "no response"
	}
	return err.Error()
}
