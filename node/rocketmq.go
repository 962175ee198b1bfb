package node

import (
	"context"
	"fmt"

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
	"geomq/internal/rocketmq"
)

// newRocketMQ opens the listener for RocketMQ clients, or returns nil if none is configured.
func newRocketMQ(n *Node) (*rocketmq.Server, error) {
	if n.cfg.Listen.RocketMQ == "" {
		return nil, nil
	}
	cfg := rocketmq.Config{Listen: n.cfg.Listen.RocketMQ, Advertise: n.cfg.Advertise.RocketMQ, OptionalTLS: n.cfg.TLS.Optional, Node: rocketMQNode{n}, Log: n.log}
	if n.credentials.Identity != nil { // access keys replace client certificates, which not all clients can present
		cfg.TLS = n.credentials.Server(certs.ClientPolicy(n.cfg.TLS.Verify && len(n.cfg.RocketMQ.AccessKeys) == 0))
	}
	server, err := rocketmq.Listen(cfg)
	if err != nil {
		return nil, fmt.Errorf("listen.rocketmq: %w", err)
	}
	return server, nil
}

// rocketMQNode implements rocketmq.Node.
type rocketMQNode struct{ n *Node }

func (r rocketMQNode) Config() *configs.Config          { return r.n.config() }
func (r rocketMQNode) Started() <-chan struct{}         { return r.n.ready }
func (r rocketMQNode) Ready() error                     { return r.n.status.Ready() }
func (r rocketMQNode) Announce(address string)          { r.n.members.SetRocketMQ(address) }
func (r rocketMQNode) Nodes() []gossip.Node             { return r.n.members.Nodes() }
func (r rocketMQNode) States() states.Table             { return r.n.States() }
func (r rocketMQNode) Definitions() []*group.Definition { return r.n.catalog.Groups() }

func (r rocketMQNode) Spread(log configs.Log, origin geo.Region) geo.Spread {
	return r.n.queues.SpreadOf(log, origin)
}

func (r rocketMQNode) Groups(ctx context.Context) ([]admin.Group, error) {
	return r.n.groups.Groups(ctx)
}

func (r rocketMQNode) Login(user string) (string, []nats.Option) { return r.n.broker.Login(user) }

func (r rocketMQNode) Team(user string) *users.Team { return r.n.users.Now().TeamOf(user) }

func (r rocketMQNode) Entry(ctx context.Context, id geo.CommitLog, offset geo.Offset) (entry.Entry, error) {
	log, err := r.n.broker.Lookup(ctx, id)
	if err != nil {
		return entry.Entry{}, err
	}
	return log.Entry(ctx, offset)
}
