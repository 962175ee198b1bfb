// Package leafs monitors the NATS servers that are connected to a node as leaf nodes.
//
//	m := leafs.New(leafs.Deps{…})
//	go m.Run(ctx)
//	m.Show() // result of the last poll
//
// The status reports any effect that they have on logs other than publishing. A Monitor is safe for concurrent use.
package leafs

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/sleep"
)

const pollInterval = 10 * time.Second

// Deps are the dependencies of a Monitor.
type Deps struct {
	Config *configs.Config
	Broker *broker.Broker
	Topics func() []geo.Topic // of all logs
	Log    *slog.Logger
}

// Monitor polls the broker for its leaf nodes.
type Monitor struct {
	Deps

	mu  sync.Mutex // guards all
	all []admin.Leaf
}

// New returns a Monitor.
func New(deps Deps) *Monitor { return &Monitor{Deps: deps} }

// Show returns the result of the last poll.
func (k *Monitor) Show() []admin.Leaf {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.all
}

// Run polls until ctx is cancelled.
func (k *Monitor) Run(ctx context.Context) {
	for k.Config.Listen.Leaf != "" && ctx.Err() == nil {
		seen, err := k.Broker.Leafs(ctx, k.Topics())
		if err == nil {
			k.update(seen)
		} else if ctx.Err() == nil {
			k.Log.Warn("could not list leaf nodes, retrying", "error", err)
		}
		sleep.For(ctx, pollInterval)
	}
}

func (k *Monitor) update(seen []broker.Leaf) {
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
