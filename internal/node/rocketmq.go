package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/consume/virtual"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/batch"
	"geomq/geo/certs"
	"geomq/geo/entry"
	"geomq/geo/gossip"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/geo/users"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/rocketmq"
	"geomq/internal/node/operations/settings"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
)

// newRocketMQ opens the listener for RocketMQ clients, or returns nil if none is configured.
func newRocketMQ(n *Node) (*rocketmq.Server, error) {
	c := n.components
	if n.cfg.Listen.RocketMQ == "" {
		return nil, nil
	}
	cfg := rocketmq.Config{
		Listen: n.cfg.Listen.RocketMQ, Advertise: n.cfg.Advertise.RocketMQ, OptionalTLS: n.cfg.TLS.Optional,
		Commits: c.commits, Log: n.log, Memory: n.shared.Memory.Budget,
		Node: rocketMQNode{shared: &n.shared, metadata: n.metadata, components: c, catalog: n.catalog, users: n.users},
		Admin: rocketMQAdmin{
			version: n.opts.Version, shared: &n.shared, catalog: n.catalog,
			logAdmin: c.logAdmin, groups: c.groups, audit: n.newArchive(),
		},
	}
	if n.credentials.Identity != nil { // access keys replace client certificates, which not all clients can present
		cfg.TLS = n.credentials.Server(certs.ClientPolicy(n.cfg.TLS.Verify && len(n.cfg.RocketMQ.AccessKeys) == 0))
	}
	server, err := rocketmq.Listen(cfg)
	if err != nil {
		return nil, fmt.Errorf("listen.rocketmq: %w", err)
	}
	return server, nil
}

// These limit the listener's part of a shutdown. Only the first leaves clients the time to refresh their routes. A node
// that restarts itself is back at the same address within seconds.
const (
	rocketMQStopTimeout    = 40 * time.Second
	rocketMQRestartTimeout = 6 * time.Second
)

// shutDownRocketMQ stops the listener gracefully, if there is one. It needs the broker, the groups and the links. cause is
// the error that ends the node, or nil if it was asked to stop.
func shutDownRocketMQ(server *rocketmq.Server, cause error) {
	if server == nil {
		return
	}
	timeout := rocketMQStopTimeout
	if cause != nil {
		timeout = rocketMQRestartTimeout
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	server.Shutdown(ctx)
}

// flushCommits writes the last commits of RocketMQ consumers before a shutdown. If that fails, messages are repeated.
func flushCommits(commits *rocketmq.Commits) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	commits.Flush(ctx)
}

// rocketMQNode implements rocketmq.Node.
type rocketMQNode struct {
	shared     *service.Shared
	metadata   *metadata
	components *components
	catalog    *catalog
	users      *settings.Users // may be nil
}

func (r rocketMQNode) Config() *configs.Config          { return r.shared.Settings.Current() }
func (r rocketMQNode) Ready() error                     { return r.components.status.Usable() }
func (r rocketMQNode) Announce(address string)          { r.shared.Gossip.SetRocketMQ(address) }
func (r rocketMQNode) Nodes() []gossip.Node             { return r.shared.Gossip.Nodes() }
func (r rocketMQNode) States() states.Table             { return r.metadata.states() }
func (r rocketMQNode) Definitions() []*group.Definition { return r.catalog.Groups() }

func (r rocketMQNode) Conn() *nats.Conn { return r.shared.Broker.Conn() }

func (r rocketMQNode) Drained() bool { return r.shared.Gate.For(logs.GateDrained) != "" }

func (r rocketMQNode) Started() bool {
	return r.shared.Role.Settled() && (r.components.status.Open() || r.Ready() == nil)
}

func (r rocketMQNode) Refusal(region geo.Region, log *configs.Log) string {
	return r.components.status.Availability.Refusal(region, log)
}

func (r rocketMQNode) Silent() []geo.Region { return r.components.failover.Silent() }

func (r rocketMQNode) Successor(region geo.Region) geo.Region {
	return r.components.failover.Successor(region)
}

func (r rocketMQNode) Forward(ctx context.Context, to geo.Region, m *nats.Msg) ([]byte, error) {
	return r.shared.Network.Put(ctx, to, m)
}

func (r rocketMQNode) Spread(log configs.Log, origin geo.Region) geo.Spread {
	return r.components.queues.SpreadOf(log, origin)
}

func (r rocketMQNode) Queues(log configs.Log, origin geo.Region) []geo.Queue {
	generation, known := r.components.queues.Known(log.Name, origin)
	if known {
		return generation.Queues()
	}
	configured := logs.Generation{Spread: log.Spread()}.Queues()
	for _, id := range r.catalog.Parts(log.Name) {
		if id.Origin == origin && !slices.Contains(configured, id.Queue) {
			return nil // the layout has changed, and the node has not read how
		}
	}
	return configured
}

func (r rocketMQNode) FormerOrigins(log configs.Log) (origins []geo.Region) {
	for _, id := range r.catalog.Parts(log.Name) {
		if !slices.Contains(log.Regions, id.Origin) {
			origins = append(origins, id.Origin)
		}
	}
	return slices.Compact(origins)
}

func (r rocketMQNode) Groups(ctx context.Context) ([]api.Group, error) {
	return r.components.groups.Groups(ctx)
}

func (r rocketMQNode) Login(user string) (string, []nats.Option) {
	return r.shared.Broker.Login(user)
}

func (r rocketMQNode) Publish(team string, messages []batch.Message, done func([]batch.Result)) (abandon func()) {
	return r.shared.Broker.Splitter().Publish(team, messages, done)
}

func (r rocketMQNode) BindInbox(team string, receive func(subject, reply string, header, body []byte)) (inbox string, unbind func()) {
	b := r.shared.Broker
	inbox = nats.NewInbox() + virtual.LocalSuffix
	if team == "" {
		return inbox, b.Virtual().Bind(inbox, receive)
	}
	return inbox, b.Virtual().Bind(b.Teams().Inbox(team)+inbox, receive)
}

func (r rocketMQNode) Acknowledge(stream, consumer string, replies []byte) {
	r.shared.Broker.Virtual().Acknowledge(stream, consumer, replies)
}

func (r rocketMQNode) Team(user string) *users.Team { return r.users.Now().TeamOf(user) }

func (r rocketMQNode) Entry(ctx context.Context, id geo.CommitLog, offset geo.Offset) (entry.Entry, error) {
	log, err := r.shared.Broker.Lookup(ctx, id)
	if err != nil {
		return entry.Entry{}, err
	}
	return log.Entry(ctx, offset)
}
