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
	"geomq/node/reach"
)

// selfPatience is how long the node itself may take to answer on its own machine.
const selfPatience = 3 * time.Second

// findSelf looks whether the node runs.
func (e *exam) findSelf(ctx context.Context) {
	e.process()
	ctx, cancel := context.WithTimeout(ctx, selfPatience)
	defer cancel()
	client, err := e.self()
	if err != nil {
		return
	}
	defer client.Close()
	there, err := client.Reach(ctx, admin.Ports{})
	if errors.Is(err, admin.ErrNotFound) || errors.Is(err, admin.ErrForbidden) { // an earlier version, or one that runs with another key
		var st admin.Status
		st, err = client.Status(ctx, admin.ScopeLocal)
		there.Ports = e.prober.Own
		there.Region, there.Node = st.Region, st.Node
	}
	if err == nil && there.Region == e.Node.Region && there.Node == e.Node.Node {
		e.runs, e.prober.Own = true, there.Ports
	}
}

// self is the node's admin API, as this machine reaches it.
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
		return e.ask(url, nil)
	}
	return e.ask(url, e.id.Self())
}

// door is where the node listens.
type door struct{ field, address string }

// doors are those that are open to the network. The node's cluster has one where there are several brokers.
func (e *exam) doors() (all []door) {
	l := e.Node.Listen
	all = []door{{"listen.nats", l.NATS}, {"listen.gossip", l.Gossip}, {"listen.admin", l.Admin}}
	if e.Node.Broker.Clustered() {
		all = append(all, door{"listen.cluster", l.Cluster})
	}
	for _, d := range []door{{"listen.gateway", l.Gateway}, {"listen.leaf", l.Leaf}, {"listen.monitor", l.Monitor}} {
		if d.address != "" {
			all = append(all, d)
		}
	}
	return all
}

// ports looks whether the node's own ones are free, or its own already.
func (e *exam) ports(ctx context.Context) {
	var well []string
	for _, d := range e.doors() {
		if strings.HasSuffix(d.address, ":0") { // any that is free
			continue
		}
		if text := e.judgePort(d, e.listen(ctx, d)); text != "" {
			e.add("ports", Problem, "%s", text)
			continue
		}
		well = append(well, d.address)
	}
	switch {
	case len(well) == 0:
	case e.runs:
		e.add("ports", OK, "the node runs, and listens at %s", strings.Join(well, ", "))
	default:
		e.add("ports", OK, "the node doesn't run, and %s are free for it", strings.Join(well, ", "))
	}
}

// listen tries to, for a moment.
func (e *exam) listen(ctx context.Context, d door) error {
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

// judgePort says what is wrong with a port, by what came of listening there.
func (e *exam) judgePort(d door, err error) string {
	_, port, _ := net.SplitHostPort(d.address)
	at := fmt.Sprintf("%s (%s)", d.address, d.field)
	switch {
	case err == nil && e.runs:
		return fmt.Sprintf("the node runs, but does not listen at %s: restart it if the file has changed since its start", at)
	case err == nil, errors.Is(err, syscall.EADDRINUSE) && e.runs:
		return ""
	case errors.Is(err, syscall.EADDRINUSE) && e.held:
		return fmt.Sprintf("%s is taken, and %s has the node's data folder but does not answer: see its log; it may be starting, or hang", at, e.holder())
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Sprintf("%s is taken by another process: find it with ss -lntup 'sport = :%s' and stop it, or change the port", at, port)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Sprintf("this machine has no address %s: correct it, or listen at 0.0.0.0:%s and write what others dial into %s", at, port, strings.Replace(d.field, "listen", "advertise", 1))
	case errors.Is(err, syscall.EACCES):
		return fmt.Sprintf("the system lets nobody but root listen at %s: take a port from 1024 on", at)
	}
	return fmt.Sprintf("can't listen at %s: %v", at, err)
}

// holder names the process that has the data folder.
func (e *exam) holder() string {
	if e.pid == 0 {
		return "a process"
	}
	return fmt.Sprintf("process %d", e.pid)
}

// place is where a StandIn listens for the node.
func (e *exam) place() reach.Place {
	return reach.Place{NATS: e.Node.Listen.NATS, Gossip: e.Node.Listen.Gossip, Admin: e.Node.Listen.Admin}
}
