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

const pause = 10 * time.Second

// Deps are the dependencies of a Monitor.
type Deps struct {
	Config *configs.Config
	Broker *broker.Broker
	Topics func() []geo.Topic // of all logs
	Log    *slog.Logger
}

// Monitor polls the broker for its leaf nodes.
type Keeper struct {
	Deps

	mu  sync.Mutex // guards all
	all []admin.Leaf
}

// New returns a Monitor.
func New(deps Deps) *Keeper { return &Keeper{Deps: deps} }

// Show returns the result of the last poll.
func (k *Keeper) Show() []admin.Leaf {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.all
}

// Run polls until ctx is cancelled.
func (k *Keeper) Run(ctx context.Context) {
	for k.Config.Listen.Leaf != "" && ctx.Err() == nil {
		seen, err := k.Broker.Leafs(ctx, k.Topics())
		if err == nil {
			k.note(seen)
		} else if ctx.Err() == nil {
			k.Log.Warn("could not list leaf nodes, retrying", "error", err)
		}
		sleep.For(ctx, pause)
	}
}

func (k *Keeper) note(seen []broker.Leaf) {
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
