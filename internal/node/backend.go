package node

import (
	"context"
	"net"
	"strconv"
	"strings"

	"geomq/broker"
	"geomq/geo/serving"
	"geomq/internal/admin/api"
	"geomq/internal/node/availability/placement"
	"geomq/internal/node/messaging/delayed"
	"geomq/internal/node/messaging/groups"
	"geomq/internal/node/messaging/rocketmq"
	"geomq/internal/node/operations/export"
	"geomq/internal/node/operations/logadmin"
	"geomq/internal/node/operations/settings"
	"geomq/internal/node/operations/status"
	"geomq/internal/node/replication"
	"geomq/internal/node/replication/controllog"
	"geomq/internal/node/service"
	"geomq/internal/node/service/peers"
)

// backend implements the admin API's queries and operations for a node.
type backend struct {
	*status.Collector
	controllog.Archive
	groupOperations
	api.BucketService
	api.DelayedService
	api.QueueOperator
	api.ReplicaOperator
	api.Retirer
	api.Promoter
	api.Drainer
	api.BrokerRemover
	regionOperations
	api.BacklogCounter
	*logadmin.Service
	replication.LagLimits
	api.Migrator
	api.BackupSource

	shared      *service.Shared
	groups      *groups.Coordinator
	endpoints   *endpoints
	credentials *peers.Credentials
	users       *settings.Users // may be nil
}

// regionOperations is the part of api.Operator that changes regions.
type regionOperations interface {
	AddRegion(context.Context, api.AddRegionRequest, api.Report) (api.Outcome, error)
	DrainRegion(context.Context, api.DrainRegionRequest, api.Report) (api.Outcome, error)
	RemoveRegion(context.Context, api.RemoveRegionRequest, api.Report) (api.Outcome, error)
	RebuildRegion(context.Context, api.RebuildRegionRequest, api.Report) (api.Outcome, error)
	Failover(context.Context, api.FailoverRequest, api.Report) (api.Outcome, error)
	Failback(context.Context, api.FailbackRequest, api.Report) (api.Outcome, error)
}

func newBackend(n *Node) backend {
	c := n.components
	return backend{
		Collector:        c.status,
		Archive:          n.newArchive(),
		groupOperations:  groups.Operations{Coordinator: c.groups},
		BucketService:    c.buckets,
		DelayedService:   c.delayed,
		QueueOperator:    c.queues,
		ReplicaOperator:  replicaOperations{c.replicas, n.workers, n.shared.Features},
		Retirer:          c.retired,
		Promoter:         n.shared.Role,
		Drainer:          c.balancer,
		BrokerRemover:    &placement.Remover{Shared: &n.shared, Drainer: c.balancer},
		regionOperations: c.failover,
		BacklogCounter:   delayed.Lifecycle{Scheduler: c.delayed},
		Service:          c.logAdmin,
		LagLimits:        replication.LagLimits{Manager: c.replicas, Confirmations: c.confirmations},
		Migrator:         c.migration,
		BackupSource:     export.Saver{Shared: &n.shared, Version: n.opts.Version, Secret: n.secret, Groups: n.metadata.positions.Snapshot},

		shared: &n.shared, groups: c.groups, endpoints: &n.endpoints, credentials: n.credentials, users: n.users,
	}
}

// Reach implements api.ConnectivityChecker. It requires the node's own ports to be bound.
func (b backend) Reach(ctx context.Context, to api.Ports) api.Connectivity {
	cfg := b.shared.Config
	now := b.shared.Settings.Current()
	key, _ := now.Gossip.Key.Bytes() // validated
	own := api.Ports{
		Region: cfg.Region, Node: cfg.Node, Boot: b.shared.Boot,
		NATS: natsURL(cfg, b.shared.Broker), Admin: adminURL(cfg, b.endpoints.admin.Addr()), Gossip: cfg.Advertise.Gossip,
	}
	if members := b.shared.Gossip.Members; own.Gossip == "" && members != nil {
		own.Gossip = members.Addr()
	}
	prober := &peers.Prober{Own: own, TLS: b.credentials.ClientTLS(), Key: key, Secret: validSecrets(now)[0], Via: now.Link.Via}
	return prober.Reach(ctx, to)
}

// Trace implements api.Tracer. It finds messages, and adds their state in each consumer group.
func (b backend) Trace(ctx context.Context, q api.TraceQuery) (api.TracePage, error) {
	page, err := b.Service.Trace(ctx, q)
	if err != nil {
		return page, err
	}
	for i := range page.Entries {
		e := &page.Entries[i]
		if e.Groups, err = b.groups.Trace(ctx, e); err != nil {
			return page, err
		}
	}
	return page, nil
}

// Connections implements api.ConnectionLister.
func (b backend) Connections() (all []api.Connection, err error) {
	connections, err := b.shared.Broker.Connections()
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

// Members implements api.MemberLister. The RocketMQ listener's clients replace its own connection.
func (b backend) Members(group string) (all []api.Member, err error) {
	connections, err := b.shared.Broker.GroupMembers(group)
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
	if b.endpoints.rocketMQ == nil {
		return all, nil
	}
	for _, m := range b.endpoints.rocketMQ.Members(group) {
		user, _ := b.users.Now().User(m.User) // without a users file, it has no team
		m.Team = user.Team
		all = append(all, m)
	}
	return all, nil
}

// Report implements api.LogReporter.
func (b backend) Report(ready bool) *serving.Report {
	return b.Availability.Report(ready)
}
