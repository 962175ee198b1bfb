package lead

import (
	"context"
	"fmt"
	"time"

	"geomq/admin"
	"geomq/geo/gateway"
)

// Part is what a node asks besides: it plays the part, and its jobs only ask about it.
type Part interface {
	Lead
	Clients
	admin.Promoter
	// Run plays the part until ctx ends.
	Run(ctx context.Context)
	// Settled tells whether it is known who leads the region.
	Settled() bool
	// Within does work that may not go on when the node's part changes: its context ends then.
	// Between two parts nothing is done.
	Within(ctx context.Context, work func(context.Context))
	// Full says why the region can't have so many logs more, or nothing.
	Full(more int) string
	// Problems are what keeps others from leading the region together with this node, and Copies
	// what is wrong with its copies of the region's own logs.
	Problems() []string
	Copies() []admin.Trouble
}

// Clients is where clients may go.
type Clients interface {
	// Permit says why no producers may be let in here, or nothing.
	Permit() error
	// Unready says why clients should go to another node, or nothing.
	Unready() error
	// Changed is closed when that may have changed; nil where it never does.
	Changed() <-chan struct{}
	// Lease is for how much longer this node is master; false where none is elected.
	Lease() (left time.Duration, elected bool)
	// Stand says of brokers whether a gateway may take clients to them.
	Stand(entries []gateway.Entry) []gateway.Entry
}

// Run implements Part.
func (Alone) Run(context.Context) {}

// Promote implements admin.Promoter.
func (Alone) Promote(_ context.Context, order admin.PromoteOrder, _ admin.Report) (admin.Outcome, error) {
	return admin.Outcome{}, fmt.Errorf("%w: the nodes of %s elect no master: they are one cluster", admin.ErrRefused, order.Region)
}

// Settled implements Part.
func (Alone) Settled() bool { return true }

// Within implements Part.
func (Alone) Within(ctx context.Context, work func(context.Context)) { work(ctx) }

// Full implements Part.
func (Alone) Full(int) string { return "" }

// Problems implements Part.
func (Alone) Problems() []string { return nil }

// Copies implements Part.
func (Alone) Copies() []admin.Trouble { return nil }

// Permit implements Clients.
func (Alone) Permit() error { return nil }

// Unready implements Clients.
func (Alone) Unready() error { return nil }

// Changed implements Clients.
func (Alone) Changed() <-chan struct{} { return nil }

// Lease implements Clients.
func (Alone) Lease() (time.Duration, bool) { return 0, false }

// Stand implements Clients.
func (Alone) Stand(entries []gateway.Entry) []gateway.Entry { return entries }
