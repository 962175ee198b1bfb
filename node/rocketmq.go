package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/entry"
	"geomq/geo/gossip"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/geo/users"
	"geomq/internal/feature/rocketmq"
	"geomq/internal/service/logs"
)

// newRocketMQ opens the listener for RocketMQ clients, or returns nil if none is configured.
func newRocketMQ(n *Node) (*rocketmq.Server, error) {
	if n.cfg.Listen.RocketMQ == "" {
		return nil, nil
	}
	cfg := rocketmq.Config{Listen: n.cfg.Listen.RocketMQ, Advertise: n.cfg.Advertise.RocketMQ, OptionalTLS: n.cfg.TLS.Optional, Node: rocketMQNode{n}, Commits: n.commits, Log: n.log}
	cfg.Memory = n.shared.Memory.Budget
	cfg.Admin = rocketMQAdmin{n}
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
type rocketMQNode struct{ n *Node }

func (r rocketMQNode) Config() *configs.Config          { return r.n.config() }
func (r rocketMQNode) Ready() error                     { return r.n.status.Usable() }
func (r rocketMQNode) Announce(address string)          { r.n.members.SetRocketMQ(address) }
func (r rocketMQNode) Nodes() []gossip.Node             { return r.n.members.Nodes() }
func (r rocketMQNode) States() states.Table             { return r.n.States() }
func (r rocketMQNode) Definitions() []*group.Definition { return r.n.catalog.Groups() }

func (r rocketMQNode) Conn() *nats.Conn { return r.n.shared.Broker.Conn() }

func (r rocketMQNode) Drained() bool { return r.n.failover.Gate.For(logs.GateDrained) != "" }

func (r rocketMQNode) Started() bool {
	return r.n.shared.Role.Settled() && (r.n.status.Open() || r.Ready() == nil)
}

func (r rocketMQNode) Refusal(region geo.Region, log *configs.Log) string {
	return r.n.status.Availability.Refusal(region, log)
}

func (r rocketMQNode) Silent() []geo.Region { return r.n.failover.Silent() }

func (r rocketMQNode) Successor(region geo.Region) geo.Region { return r.n.failover.Successor(region) }

func (r rocketMQNode) Forward(ctx context.Context, to geo.Region, m *nats.Msg) ([]byte, error) {
	return r.n.dialer.Put(ctx, to, m)
}

func (r rocketMQNode) Spread(log configs.Log, origin geo.Region) geo.Spread {
	return r.n.queues.SpreadOf(log, origin)
}

func (r rocketMQNode) Queues(log configs.Log, origin geo.Region) []geo.Queue {
	generation, known := r.n.queues.Known(log.Name, origin)
	if known {
		return generation.Queues()
	}
	configured := logs.Generation{Spread: log.Spread()}.Queues()
	for _, id := range r.n.catalog.Parts(log.Name) {
		if id.Origin == origin && !slices.Contains(configured, id.Queue) {
			return nil // the layout has changed, and the node has not read how
		}
	}
	return configured
}

func (r rocketMQNode) FormerOrigins(log configs.Log) (origins []geo.Region) {
	for _, id := range r.n.catalog.Parts(log.Name) {
		if !slices.Contains(log.Regions, id.Origin) {
			origins = append(origins, id.Origin)
		}
	}
	return slices.Compact(origins)
}

func (r rocketMQNode) Groups(ctx context.Context) ([]admin.Group, error) {
	return r.n.groups.Groups(ctx)
}

func (r rocketMQNode) Login(user string) (string, []nats.Option) {
	return r.n.shared.Broker.Login(user)
}

func (r rocketMQNode) Team(user string) *users.Team { return r.n.users.Now().TeamOf(user) }

func (r rocketMQNode) Entry(ctx context.Context, id geo.CommitLog, offset geo.Offset) (entry.Entry, error) {
	log, err := r.n.shared.Broker.Lookup(ctx, id)
	if err != nil {
		return entry.Entry{}, err
	}
	return log.Entry(ctx, offset)
}
