package later

import (
	"context"
	"slices"
	"sync"

	"github.com/nats-io/nats.go"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/states"
	"geomq/node/logs"
)

// Most is how many messages may wait in all regions together; tests have it be less.
var Most = 4_000_000

// Deps are what a Keeper needs of its node.
type Deps struct {
	Region  geo.Region
	Broker  *broker.Broker
	Regions Regions
	Peers   Peers
	// ManualFailover is set if no region takes over without an operator.
	ManualFailover bool
	// Removed returns the regions that were removed from the deployment.
	Removed func() []geo.Region
	// Named is what the configuration says of a log.
	Named func(geo.LogName) (log configs.Log, named bool)
	// Logs are all that the node has.
	Logs func() []*logs.Log
	// Bury makes a dead letter of a message of a log whose producer never said what is to become of it; from is where it
	// waited.
	Bury func(ctx context.Context, log geo.LogName, producer, from string, e *entry.Entry) error
}

// Peers sends a request to any node of another region, which passes it to Keeper.Relay.
type Peers interface {
	Put(ctx context.Context, to geo.Region, m *nats.Msg) ([]byte, error)
}

// Regions is what a node knows of regions.
type Regions interface {
	// Standings is what is decided about them; the channel is closed when there is news.
	Standings() (states.Table, <-chan struct{})
	// Silent are those that don't answer.
	Silent() []geo.Region
	// Learn returns when what others have decided is known here, or they don't answer.
	Learn(context.Context)
}

// Keeper has messages wait.
type Keeper struct {
	Deps

	mu    sync.Mutex // guards works
	works []*work    // of logs that this node leads
}

// New is a Keeper that has yet to work on anything.
func New(deps Deps) *Keeper { return &Keeper{Deps: deps} }

// Work has messages wait in a log until ctx ends. A log that isn't for that is left alone.
func (k *Keeper) Work(ctx context.Context, log *logs.Log) {
	name, is := log.Config.Awaited()
	for is && ctx.Err() == nil {
		w := &work{Log: log, keeper: k, name: name, loaded: make(chan struct{}), progress: make(chan struct{})}
		k.change(func(works []*work) []*work { return append(works, w) })
		w.run(ctx)
		k.change(func(works []*work) []*work {
			return slices.DeleteFunc(slices.Clone(works), func(o *work) bool { return o == w })
		})
	}
}

func (k *Keeper) change(to func([]*work) []*work) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.works = to(slices.Clip(k.works))
}

func (k *Keeper) all() []*work {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.works
}

// of is the work on messages that wait in a log; nil where this node doesn't lead it.
func (k *Keeper) of(log geo.LogName) *work {
	works := k.all()
	if at := slices.IndexFunc(works, func(w *work) bool { return w.ID.Log == log }); at >= 0 {
		return works[at]
	}
	return nil
}
