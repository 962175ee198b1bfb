package status

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/internal/logs"
	"geomq/internal/sys"
)

const pollInterval = 10 * time.Second

// LeafDeps are the dependencies of a Monitor.
type LeafDeps struct {
	Config     *configs.Config
	Broker     *broker.Broker
	Configured logs.Configured
	Log        *slog.Logger
}

// LeafMonitor polls the broker for its leaf nodes.
type LeafMonitor struct {
	LeafDeps

	mu  sync.Mutex // guards all
	all []admin.Leaf
}

// NewLeafMonitor returns a Monitor.
func NewLeafMonitor(deps LeafDeps) *LeafMonitor { return &LeafMonitor{LeafDeps: deps} }

// Show returns the result of the last poll.
func (k *LeafMonitor) Show() []admin.Leaf {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.all
}

// Run polls until ctx is cancelled.
func (k *LeafMonitor) Run(ctx context.Context) {
	for k.Config.Listen.Leaf != "" && ctx.Err() == nil {
		seen, err := k.Broker.Leafs(ctx, k.Configured.Topics())
		if err == nil {
			k.update(seen)
		} else if ctx.Err() == nil {
			k.Log.Warn("could not list leaf nodes, retrying", "error", err)
		}
		sys.Sleep(ctx, pollInterval)
	}
}

func (k *LeafMonitor) update(seen []broker.Leaf) {
	var all []admin.Leaf
	for _, l := range seen {
		all = append(all, admin.Leaf{
			Region: k.Config.Region, Node: k.Config.Node, Name: l.Name, ID: l.ID, Domain: l.Domain, Streams: l.Streams, Unknown: l.Unknown,
		})
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.all = all
}
