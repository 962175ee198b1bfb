// Package leafs watches the NATS servers that are attached to a node as leaf nodes.
//
//	keeper := leafs.New(leafs.Deps{…})
//	go keeper.Run(ctx)
//	keeper.Show() // as they were seen last
//
// What they do to logs besides publishing is for a person to see: status says it. A Keeper may be used by any
// number of goroutines.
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

// pause lies between two looks.
const pause = 10 * time.Second

// Deps are what a Keeper needs of its node.
type Deps struct {
	Config *configs.Config
	Broker *broker.Broker
	Topics func() []geo.Topic // of all logs
	Log    *slog.Logger
}

// Keeper knows them.
type Keeper struct {
	Deps

	mu  sync.Mutex // guards what follows
	all []admin.Leaf
}

// New is the Keeper of a node that has not looked yet.
func New(deps Deps) *Keeper { return &Keeper{Deps: deps} }

// Show is what a status says of them.
func (k *Keeper) Show() []admin.Leaf {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.all
}

// Run looks until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	for k.Config.Listen.Leaf != "" && ctx.Err() == nil {
		seen, err := k.Broker.Leafs(ctx, k.Topics())
		if err == nil {
			k.note(seen)
		} else if ctx.Err() == nil {
			k.Log.Warn("could not look after leaf nodes, trying again", "error", err)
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
