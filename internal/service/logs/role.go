package logs

import (
	"context"
	"fmt"
	"time"

	"geomq/geo/gateway"
	"geomq/internal/admin/api"
)

// Role is the full leadership interface that the node drives. Features use only Leadership.
type Role interface {
	Leadership
	ClientPolicy
	Capacity
	api.Promoter
	// Run performs the role until ctx is cancelled.
	Run(ctx context.Context)
	// Settled reports whether the region's leader is known.
	Settled() bool
	// WithinRole runs work with a context that is cancelled when the node's role changes. Between two roles it does
	// nothing.
	WithinRole(ctx context.Context, work func(context.Context))
	// Problems returns conflicts with the region's other nodes. Copies returns the problems of this node's copies of
	// the region's own logs.
	Problems() []string
	Copies() []api.Problem
}

// ClientPolicy decides which node serves clients.
type ClientPolicy interface {
	// Permit returns an error if this node must not accept producers.
	Permit() error
	// Unready returns an error if clients should use another node.
	Unready() error
	// Changed returns a channel that is closed when those answers may have changed, or nil if they never do.
	Changed() <-chan struct{}
	// Lease returns the remaining time of this node's master lease. elected is false in a region without elections.
	Lease() (left time.Duration, elected bool)
	// Annotate marks the brokers to which a gateway may route clients.
	Annotate(entries []gateway.Entry) []gateway.Entry
}

// Run implements Role.
func (StandaloneRole) Run(context.Context) {}

// Promote implements api.Promoter.
func (StandaloneRole) Promote(_ context.Context, op api.PromoteRequest, _ api.Report) (api.Outcome, error) {
	return api.Outcome{}, fmt.Errorf("%w: the nodes of %s form a cluster, and do not elect a master", api.ErrRefused, op.Region)
}

// Settled implements Role.
func (StandaloneRole) Settled() bool { return true }

// WithinRole implements Role.
func (StandaloneRole) WithinRole(ctx context.Context, work func(context.Context)) { work(ctx) }

// Full implements Role.
func (StandaloneRole) Full(int) string { return "" }

// Problems implements Role.
func (StandaloneRole) Problems() []string { return nil }

// Copies implements Role.
func (StandaloneRole) Copies() []api.Problem { return nil }

// Permit implements ClientPolicy.
func (StandaloneRole) Permit() error { return nil }

// Unready implements ClientPolicy.
func (StandaloneRole) Unready() error { return nil }

// Changed implements ClientPolicy.
func (StandaloneRole) Changed() <-chan struct{} { return nil }

// Lease implements ClientPolicy.
func (StandaloneRole) Lease() (time.Duration, bool) { return 0, false }

// Annotate implements ClientPolicy.
func (StandaloneRole) Annotate(entries []gateway.Entry) []gateway.Entry { return entries }
