package doctor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"time"

	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/node/service/peers"
)

// selfTimeout limits a request to the local node.
const selfTimeout = 3 * time.Second

// findSelf determines whether the node is running.
func (chk *checker) findSelf(ctx context.Context) {
	chk.process()
	ctx, cancel := context.WithTimeout(ctx, selfTimeout)
	defer cancel()
	client, err := chk.self()
	if err != nil {
		return
	}
	defer client.Close()
	there, err := client.Reach(ctx, api.Ports{})
	if errors.Is(err, api.ErrForbidden) { // it has another key
		var st api.Status
		st, err = client.Status(ctx, api.ScopeLocal)
		there.Ports = chk.prober.Own
		there.Region, there.Node = st.Region, st.Node
	}
	if err == nil && there.Region == chk.Node.Region && there.Node == chk.Node.Node {
		chk.runs, chk.prober.Own = true, there.Ports
	}
}

// self returns a client for the local node's admin API.
func (chk *checker) self() (*apiclient.Client, error) {
	host, port, err := net.SplitHostPort(chk.Node.Listen.Admin)
	if err != nil {
		return nil, err
	}
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		host = map[bool]string{true: "127.0.0.1", false: "::1"}[ip.To4() != nil]
	}
	url := chk.scheme() + net.JoinHostPort(host, port)
	if chk.id == nil {
		return chk.adminClient(url, nil)
	}
	return chk.adminClient(url, chk.id.Self())
}

// endpoint is a listen address and its configuration field.
type endpoint struct{ field, address string }

// endpoints returns the node's listen addresses.
func (chk *checker) endpoints() (all []endpoint) {
	l := chk.Node.Listen
	all = []endpoint{{"listen.nats", l.NATS}, {"listen.gossip", l.Gossip}, {"listen.admin", l.Admin}}
	if chk.Node.Broker.Clustered() {
		all = append(all, endpoint{"listen.cluster", l.Cluster})
	}
	for _, d := range []endpoint{{"listen.gateway", l.Gateway}, {"listen.leaf", l.Leaf}, {"listen.rocketmq", l.RocketMQ}, {"listen.monitor", l.Monitor}} {
		if d.address != "" {
			all = append(all, d)
		}
	}
	return all
}

// ports checks that the node's ports are free, or in use by the node.
func (chk *checker) ports(ctx context.Context) {
	var healthy []string
	for _, d := range chk.endpoints() {
		if strings.HasSuffix(d.address, ":0") { // any free port
			continue
		}
		if text := chk.assessPort(d, chk.listen(ctx, d)); text != "" {
			chk.add("ports", Problem, "%s", text)
			continue
		}
		healthy = append(healthy, d.address)
	}
	switch {
	case len(healthy) == 0:
	case chk.runs:
		chk.add("ports", OK, "the node is running, and listens at %s", strings.Join(healthy, ", "))
	default:
		chk.add("ports", OK, "the node is not running, and %s are free", strings.Join(healthy, ", "))
	}
}

// listen briefly listens on the endpoint.
func (chk *checker) listen(ctx context.Context, d endpoint) error {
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
func (chk *checker) assessPort(d endpoint, err error) string {
	_, port, _ := net.SplitHostPort(d.address)
	at := fmt.Sprintf("%s (%s)", d.address, d.field)
	switch {
	case err == nil && chk.runs:
		return fmt.Sprintf("the node is running, but does not listen at %s: restart it if its configuration has changed", at)
	case err == nil, errors.Is(err, syscall.EADDRINUSE) && chk.runs:
		return ""
	case errors.Is(err, syscall.EADDRINUSE) && chk.held:
		return fmt.Sprintf("%s is in use, and %s has locked the node's data directory but does not respond: see its log; it may be starting or hung", at, chk.holder())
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
func (chk *checker) holder() string {
	if chk.pid == 0 {
		return "a process"
	}
	return fmt.Sprintf("process %d", chk.pid)
}

// place returns the addresses at which the temporary listener replaces the node.
func (chk *checker) place() peers.Addresses {
	return peers.Addresses{NATS: chk.Node.Listen.NATS, Gossip: chk.Node.Listen.Gossip, Admin: chk.Node.Listen.Admin}
}
