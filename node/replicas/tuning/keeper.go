// Package tuning carries out the orders about links into this region that hold for a while: a pause,
// a cap, which logs go first, credit, frames and compression.
package tuning

import (
	"context"
	"log/slog"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/gossip"
	"geomq/geo/states"
	"geomq/mirror"
	"geomq/node/logs"
)

// Deps are what a Keeper needs of its node.
type Deps struct {
	Config *configs.Config
	Now    func() *configs.Config // Config, as it has changed since the start
	Log    *slog.Logger

	// Logs are all that the node works on.
	Logs func() []*logs.Log
	// Standings returns the states of all regions, and a channel that is closed when they change.
	Standings func() (states.Table, <-chan struct{})
	// Members are the nodes that are known, of all regions.
	Members func() []gossip.Node
	// Record writes into the region's control log.
	Record func(control.Record) (written <-chan struct{})
	// Elsewhere says that another node has to carry out an order about the region, or nothing.
	Elsewhere func() error
	// Holder is the admin API of a node in another region.
	Holder func(context.Context, geo.Region) (*admin.Client, error)
}

// lent is how many bytes the links of a node may have under way together beyond their credit.
const lent = 128 << 20

// Keeper knows what is ordered about the links of a node. Any goroutine may call it.
type Keeper struct {
	Deps
	standing standing
	purses   purses
	bank     *mirror.Bank // of all links
}

// New is the Keeper of a node that has heard of no order yet.
func New(deps Deps) *Keeper { return &Keeper{Deps: deps, bank: mirror.NewBank(lent)} }
