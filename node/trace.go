package node

import (
	"context"

	"geomq/admin"
	"geomq/internal/groups"
)

// tracer finds messages and adds their state in each consumer group.
type tracer struct{ node *Node }

// Trace implements admin.Tracer.
func (t tracer) Trace(ctx context.Context, q admin.TraceQuery) (admin.TracePage, error) {
	page, err := t.node.ledger.Service.Trace(ctx, q)
	for i := range page.Entries {
		page.Entries[i].Groups = groups.Traces{Coordinator: t.node.groups}.Of(&page.Entries[i])
	}
	return page, err
}
