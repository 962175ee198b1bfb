package status

import (
	"context"
	"sync"
	"time"

	"geomq/broker/access/tenants"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/sys"
)

const pollInterval = 10 * time.Second

// LeafMonitor polls the broker for its leaf nodes.
type LeafMonitor struct {
	*service.Shared

	mu  sync.Mutex // guards all
	all []api.Leaf
}

// NewLeafMonitor returns a LeafMonitor.
func NewLeafMonitor(shared *service.Shared) *LeafMonitor { return &LeafMonitor{Shared: shared} }

// Show returns the result of the last poll.
func (m *LeafMonitor) Show() []api.Leaf {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.all
}

// Run polls until ctx is cancelled.
func (m *LeafMonitor) Run(ctx context.Context) {
	for m.Config.Listen.Leaf != "" && ctx.Err() == nil {
		seen, err := m.Broker.Leafs(ctx, m.Configured.Topics())
		if err == nil {
			m.update(seen)
		}
		sys.Task{Name: "list leaf nodes"}.Report(ctx, err)
		sys.Sleep(ctx, pollInterval)
	}
}

func (m *LeafMonitor) update(seen []tenants.Leaf) {
	var all []api.Leaf
	for _, l := range seen {
		all = append(all, api.Leaf{
			Region: m.Config.Region, Node: m.Config.Node, Name: l.Name, ID: l.ID, Domain: l.Domain, Streams: l.Streams, Unknown: l.Unknown,
		})
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.all = all
}
