package node

import (
	"context"
	"net"
	"strconv"
	"strings"

	"geomq/admin"
	"geomq/broker"
	"geomq/geo/gateway"
	"geomq/internal/base/serving"
	"geomq/internal/feature/controllog"
	"geomq/internal/feature/delayed"
	"geomq/internal/feature/export"
	"geomq/internal/feature/groups"
	"geomq/internal/feature/ha/placement"
	"geomq/internal/feature/logadmin"
	"geomq/internal/feature/replication"
	"geomq/internal/feature/rocketmq"
	"geomq/internal/feature/status"
	"geomq/internal/service/peers"
)

// backend implements the admin API's queries and operations for a node.
type backend struct {
	*status.Collector
	controllog.Archive
	groupOperations
	admin.BucketService
	admin.DelayedService
	admin.QueueOperator
	admin.ReplicaOperator
	admin.Retirer
	admin.Promoter
	admin.Drainer
	admin.BrokerRemover
	regionOperations
	admin.BacklogCounter
	*logadmin.Service
	replication.LagLimits
	admin.Migrator
	admin.BackupSource
	admin.ConnectivityChecker
	tracer tracer
	admin.ConnectionLister
	admin.MemberLister
}

// regionOperations is the part of admin.Operator that changes regions.
type regionOperations interface {
	AddRegion(context.Context, admin.AddRegionRequest, admin.Report) (admin.Outcome, error)
	DrainRegion(context.Context, admin.DrainRegionRequest, admin.Report) (admin.Outcome, error)
	RemoveRegion(context.Context, admin.RemoveRegionRequest, admin.Report) (admin.Outcome, error)
	RebuildRegion(context.Context, admin.RebuildRegionRequest, admin.Report) (admin.Outcome, error)
	Failover(context.Context, admin.FailoverRequest, admin.Report) (admin.Outcome, error)
	Failback(context.Context, admin.FailbackRequest, admin.Report) (admin.Outcome, error)
}

func newBackend(n *Node) backend {
	return backend{
		Collector:           n.status,
		Archive:             controllog.Archive{Recent: n.recent, Log: n.log, Recorder: n.events},
		groupOperations:     groups.Operations{Coordinator: n.groups},
		BucketService:       n.buckets,
		DelayedService:      n.delayed,
		QueueOperator:       n.queues,
		ReplicaOperator:     replicaOperations{n.replicas, n},
		Retirer:             n.retired,
		Promoter:            n.shared.Role,
		Drainer:             n.balancer,
		BrokerRemover:       &placement.Remover{Shared: &n.shared, Drainer: n.balancer},
		regionOperations:    n.failover,
		BacklogCounter:      delayed.Lifecycle{Scheduler: n.delayed},
		Service:             n.logAdmin,
		LagLimits:           replication.LagLimits{Manager: n.replicas, Confirmations: n.confirmations},
		Migrator:            n.migration,
		BackupSource:        export.Saver{Shared: &n.shared, Version: n.opts.Version, Secret: n.secret, Groups: n.positions.Snapshot},
		ConnectivityChecker: connectivityChecker{n},
		tracer:              tracer{n},
		ConnectionLister:    connectionLister{n.shared.Broker},
		MemberLister:        memberLister{n},
	}
}

// connectivityChecker probes the ports of other nodes for the admin API. It requires the node's own ports to be bound.
type connectivityChecker struct{ *Node }

// Reach implements admin.ConnectivityChecker.
func (n connectivityChecker) Reach(ctx context.Context, to admin.Ports) admin.Connectivity {
	now := n.config()
	key, _ := now.Gossip.Key.Bytes() // validated
	own := admin.Ports{Region: n.cfg.Region, Node: n.cfg.Node, Boot: n.boot, NATS: n.NATS(), Admin: n.Admin(), Gossip: n.cfg.Advertise.Gossip}
	if members := n.members.Members; own.Gossip == "" && members != nil {
		own.Gossip = members.Addr()
	}
	return (&peers.Prober{Own: own, TLS: n.credentials.ClientTLS(), Key: key, Secret: n.secret(), Via: now.Link.Via}).Reach(ctx, to)
}

// tracer finds messages and adds their state in each consumer group.
type tracer struct{ node *Node }

// Trace implements admin.Tracer.
func (t tracer) Trace(ctx context.Context, q admin.TraceQuery) (admin.TracePage, error) {
	page, err := t.node.logAdmin.Trace(ctx, q)
	if err != nil {
		return page, err
	}
	for i := range page.Entries {
		e := &page.Entries[i]
		if e.Groups, err = t.node.groups.Trace(ctx, e); err != nil {
			return page, err
		}
	}
	return page, nil
}

type connectionLister struct{ broker *broker.Broker }

// Connections implements admin.ConnectionLister.
func (l connectionLister) Connections() (all []admin.Connection, err error) {
	connections, err := l.broker.Connections()
	for _, c := range connections {
		all = append(all, describeConnection(c))
	}
	return all, err
}

func describeConnection(c broker.Connection) admin.Connection {
	shown := admin.Connection{
		Name: c.Name, Address: net.JoinHostPort(c.IP, strconv.Itoa(c.Port)), Library: strings.TrimSpace(c.Lang + " " + c.Version),
		Since: c.Start, Sent: c.InMsgs, Received: c.OutMsgs,
	}
	if c.User != nil {
		shown.User, shown.Team = c.User.Name, c.User.Team
	}
	return shown
}

type memberLister struct{ node *Node }

// Members implements admin.MemberLister. The RocketMQ listener's clients replace its own connection.
func (l memberLister) Members(group string) (all []admin.Member, err error) {
	connections, err := l.node.shared.Broker.GroupMembers(group)
	if err != nil {
		return nil, err
	}
	for _, connection := range connections {
		if c := describeConnection(connection); c.Name != rocketmq.ConnectionName {
			all = append(all, admin.Member{
				Protocol: admin.ProtocolNATS, Name: c.Name, User: c.User, Team: c.Team, Address: c.Address, Library: c.Library, Since: c.Since,
			})
		}
	}
	if l.node.rocketMQ == nil {
		return all, nil
	}
	for _, m := range l.node.rocketMQ.Members(group) {
		user, _ := l.node.users.Now().User(m.User) // without a users file, it has no team
		m.Team = user.Team
		all = append(all, m)
	}
	return all, nil
}

// Report implements api.LogReporter.
func (b backend) Report(ready bool) (*serving.Report, gateway.Isolation) {
	return b.Availability.Report(ready)
}

// Trace implements admin.Tracer. It replaces the method of logadmin.Service, which knows no groups.
func (b backend) Trace(ctx context.Context, q admin.TraceQuery) (admin.TracePage, error) {
	return b.tracer.Trace(ctx, q)
}
