package node

import (
	"context"
	"net"
	"strconv"
	"strings"

	"geomq/broker"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/groups"
	"geomq/internal/node/messaging/rocketmq"
	"geomq/internal/node/operations/export"
	"geomq/internal/node/operations/status"
	"geomq/internal/node/replication"
	"geomq/internal/node/replication/controllog"
	"geomq/internal/node/service/peers"
)

// backend implements apiserver.Backend.
type backend struct {
	*status.Collector
	*status.Availability
	replication.LagLimits
	controllog.Archive
}

func (n *Node) newBackend() backend {
	c := n.components
	return backend{
		Collector:    c.status,
		Availability: &c.status.Availability,
		LagLimits:    replication.LagLimits{Manager: c.replicas, Confirmations: c.confirmations},
		Archive:      n.newArchive(),
	}
}

// newHandlers collects the operations and queries of the admin API. The server refuses to start if one is missing.
func (n *Node) newHandlers(b backend) *api.Handlers {
	c := n.components
	h := &api.Handlers{}
	b.Archive.Register(h)
	b.LagLimits.Register(h)
	c.replicas.Register(h)
	c.recovery.Register(h)
	c.failover.Register(h)
	c.balancer.Register(h)
	c.queues.Register(h)
	c.delayed.Register(h)
	c.buckets.Register(h)
	c.logAdmin.Register(h)
	c.eraser.Register(h)
	c.retired.Register(h)
	c.losses.Register(h)
	c.retention.Register(h)
	c.migration.Register(h)
	groups.Operations{Coordinator: c.groups}.Register(h)
	export.Saver{Shared: &n.shared, Version: n.opts.Version, Secret: n.secret, Groups: n.metadata.positions.Snapshot}.Register(h)
	api.HandleOperation(h, n.shared.Role.Promote)

	// These queries belong to no single feature.
	api.Handle[api.CheckConnectivity](h, n.checkConnectivity)
	api.Handle[api.TraceMessage](h, n.traceMessage)
	api.Handle[api.ListConnections](h, n.listConnections)
	api.Handle[api.ShowKeptLogs](h, n.settings.KeptLogs)
	api.Handle[api.ListMembers](h, n.listMembers)
	return h
}

// checkConnectivity requires the node's own ports to be bound.
func (n *Node) checkConnectivity(ctx context.Context, to api.Ports) api.Connectivity {
	cfg := n.shared.Config
	now := n.shared.Settings.Current()
	key, _ := now.Gossip.Key.Bytes() // validated
	own := api.Ports{
		Region: cfg.Region, Node: cfg.Node, Boot: n.shared.Boot,
		NATS: n.NATS(), Admin: n.Admin(), Gossip: cfg.Advertise.Gossip,
	}
	if members := n.shared.Gossip.Members; own.Gossip == "" && members != nil {
		own.Gossip = members.Addr()
	}
	prober := &peers.Prober{Own: own, TLS: n.credentials.ClientTLS(), Key: key, Secret: validSecrets(now)[0], Via: now.Link.Via}
	return prober.Reach(ctx, to)
}

// traceMessage finds messages, and adds their state in each consumer group.
func (n *Node) traceMessage(ctx context.Context, q api.TraceQuery) (api.TracePage, error) {
	page, err := n.components.logAdmin.Trace(ctx, q)
	if err != nil {
		return page, err
	}
	for i := range page.Entries {
		e := &page.Entries[i]
		if e.Groups, err = n.components.groups.Trace(ctx, e); err != nil {
			return page, err
		}
	}
	return page, nil
}

func (n *Node) listConnections() (all []api.Connection, err error) {
	connections, err := n.shared.Broker.Connections()
	for _, c := range connections {
		all = append(all, describeConnection(c))
	}
	return all, err
}

func describeConnection(c broker.Connection) api.Connection {
	shown := api.Connection{
		Name: c.Name, Address: net.JoinHostPort(c.IP, strconv.Itoa(c.Port)), Library: strings.TrimSpace(c.Lang + " " + c.Version),
		Since: c.Start, Sent: c.InMsgs, Received: c.OutMsgs,
	}
	if c.User != nil {
		shown.User, shown.Team = c.User.Name, c.User.Team
	}
	return shown
}

// listMembers lists the RocketMQ listener's clients in place of its own connection.
func (n *Node) listMembers(group string) (all []api.Member, err error) {
	connections, err := n.shared.Broker.GroupMembers(group)
	if err != nil {
		return nil, err
	}
	for _, connection := range connections {
		if c := describeConnection(connection); c.Name != rocketmq.ConnectionName {
			all = append(all, api.Member{
				Protocol: api.ProtocolNATS, Name: c.Name, User: c.User, Team: c.Team, Address: c.Address, Library: c.Library, Since: c.Since,
			})
		}
	}
	if n.endpoints.rocketMQ == nil {
		return all, nil
	}
	for _, m := range n.endpoints.rocketMQ.Members(group) {
		user, _ := n.users.Now().User(m.User) // without a users file, it has no team
		m.Team = user.Team
		all = append(all, m)
	}
	return all, nil
}
