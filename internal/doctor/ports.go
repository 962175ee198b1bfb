package doctor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"time"

	"geomq/admin"
	"geomq/internal/peers"
)

// selfTimeout limits a request to the local node.
const selfTimeout = 3 * time.Second

// findSelf determines whether the node is running.
func (e *exam) findSelf(ctx context.Context) {
	e.process()
	ctx, cancel := context.WithTimeout(ctx, selfTimeout)
	defer cancel()
	client, err := e.self()
	if err != nil {
		return
	}
	defer client.Close()
	there, err := client.Reach(ctx, admin.Ports{})
	if errors.Is(err, admin.ErrNotFound) || errors.Is(err, admin.ErrForbidden) { // an earlier version, or another key
		var st admin.Status
		st, err = client.Status(ctx, admin.ScopeLocal)
		there.Ports = e.prober.Own
		there.Region, there.Node = st.Region, st.Node
	}
	if err == nil && there.Region == e.Node.Region && there.Node == e.Node.Node {
		e.runs, e.prober.Own = true, there.Ports
	}
}

// self returns a client for the local node's admin API.
func (e *exam) self() (*admin.Client, error) {
	host, port, err := net.SplitHostPort(e.Node.Listen.Admin)
	if err != nil {
		return nil, err
	}
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		host = map[bool]string{true: "127.0.0.1", false: "::1"}[ip.To4() != nil]
	}
	url := e.scheme() + net.JoinHostPort(host, port)
	if e.id == nil {
		return e.adminClient(url, nil)
	}
	return e.adminClient(url, e.id.Self())
}

// endpoint is a listen address and its configuration field.
type endpoint struct{ field, address string }

// endpoints returns the node's listen addresses.
func (e *exam) endpoints() (all []endpoint) {
	l := e.Node.Listen
	all = []endpoint{{"listen.nats", l.NATS}, {"listen.gossip", l.Gossip}, {"listen.admin", l.Admin}}
	if e.Node.Broker.Clustered() {
		all = append(all, endpoint{"listen.cluster", l.Cluster})
	}
	for _, d := range []endpoint{{"listen.gateway", l.Gateway}, {"listen.leaf", l.Leaf}, {"listen.monitor", l.Monitor}} {
		if d.address != "" {
			all = append(all, d)
		}
	}
	return all
}

// ports checks that the node's ports are free, or in use by the node.
func (e *exam) ports(ctx context.Context) {
	var healthy []string
	for _, d := range e.endpoints() {
		if strings.HasSuffix(d.address, ":0") { // any free port
			continue
		}
		if text := e.assessPort(d, e.listen(ctx, d)); text != "" {
			e.add("ports", Problem, "%s", text)
			continue
		}
		healthy = append(healthy, d.address)
	}
	switch {
	case len(healthy) == 0:
	case e.runs:
		e.add("ports", OK, "the node is running, and listens at %s", strings.Join(healthy, ", "))
	default:
		e.add("ports", OK, "the node is not running, and %s are free", strings.Join(healthy, ", "))
	}
}

// listen briefly listens on the endpoint.
func (e *exam) listen(ctx context.Context, d endpoint) error {
	var with net.ListenConfig
	stream, err := with.Listen(ctx, "tcp", d.address)
	if err != nil {
		return err
	}
	stream.Close()
	if d.field != "listen.gossip" {
		return nil
	}
	packets, err := with.ListenPacket(ctx, "udp", d.address)
	if err != nil {
		return err
	}
	return packets.Close()
}

// assessPort explains the result of listen, or returns "" if there is no problem.
func (e *exam) assessPort(d endpoint, err error) string {
	_, port, _ := net.SplitHostPort(d.address)
	at := fmt.Sprintf("%s (%s)", d.address, d.field)
	switch {
	case err == nil && e.runs:
		return fmt.Sprintf("the node is running, but does not listen at %s: restart it if its configuration has changed", at)
	case err == nil, errors.Is(err, syscall.EADDRINUSE) && e.runs:
		return ""
	case errors.Is(err, syscall.EADDRINUSE) && e.held:
		return fmt.Sprintf("%s is in use, and %s has locked the node's data directory but does not respond: see its log; it may be starting or hung", at, e.holder())
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Sprintf("%s is in use by another process: find it with ss -lntup 'sport = :%s' and stop it, or change the port", at, port)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Sprintf("this machine has no address %s: correct it, or listen at 0.0.0.0:%s and set %s to the address that others connect to", at, port, strings.Replace(d.field, "listen", "advertise", 1))
	case errors.Is(err, syscall.EACCES):
		return fmt.Sprintf("only root may listen at %s: use port 1024 or above", at)
	}
	return fmt.Sprintf("can't listen at %s: %v", at, err)
}

// holder describes the process that has locked the data directory.
func (e *exam) holder() string {
	if e.pid == 0 {
		return "a process"
	}
	return fmt.Sprintf("process %d", e.pid)
}

// place returns the addresses at which the temporary listener replaces the node.
func (e *exam) place() peers.Addresses {
	return peers.Addresses{NATS: e.Node.Listen.NATS, Gossip: e.Node.Listen.Gossip, Admin: e.Node.Listen.Admin}
}
