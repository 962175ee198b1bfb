package logs

import (
	"context"
	"fmt"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/checkpoint"
)

// StandaloneRole is the Role in a region with one broker.
type StandaloneRole struct{}

// CheckLeader implements Role.
func (StandaloneRole) CheckLeader() error { return nil }

// WhileLeader implements Role.
func (StandaloneRole) WhileLeader(ctx context.Context, work func(context.Context)) { work(ctx) }

// Alone implements Role.
func (StandaloneRole) Alone() bool { return true }

// SharesStreams implements Role.
func (StandaloneRole) SharesStreams() bool { return false }

// HasStandbys implements Role.
func (StandaloneRole) HasStandbys() bool { return false }

// LedgerOwner implements Role.
func (StandaloneRole) LedgerOwner() string { return "" }

// Writes implements Role.
func (StandaloneRole) Writes(context.Context, *Log) bool { return true }

// WhileWriter implements Role.
func (StandaloneRole) WhileWriter(ctx context.Context, _ *Log, _ func() bool, work func(context.Context)) {
	work(ctx)
}

// StreamLeader implements Role.
func (StandaloneRole) StreamLeader(b *broker.Broker, _ geo.CommitLog) (string, bool) {
	return b.Name(), true
}

// Reserve implements Role.
func (StandaloneRole) Reserve(context.Context, geo.CommitLog, geo.Epochs, geo.Offset) error {
	return nil
}

// FillFacts implements Role.
func (StandaloneRole) FillFacts(*checkpoint.Facts) {}

// Show implements Role.
func (StandaloneRole) Show(*Log, *api.Log) {}

// Run implements Role.
func (StandaloneRole) Run(context.Context) {}

// Promote handles an api.PromoteRequest.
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
