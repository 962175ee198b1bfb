package main

import (
	"context"
	"errors"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
)

const (
	// requestTimeout bounds a request to the whole deployment, probeTimeout a reachability check, and completeTimeout a
	// shell completion.
	requestTimeout  = 15 * time.Second
	probeTimeout    = 2 * time.Second
	completeTimeout = 800 * time.Millisecond
)

func fetchStatus(ctx context.Context, d *deployment, scope api.Scope, timeout time.Duration) (api.Status, error) {
	return fetchWith(ctx, d, (*apiclient.Client).Status, scope, timeout)
}

// fetchLogs is like fetchStatus for commands that need only regions and logs, which a team's user may run.
func fetchLogs(ctx context.Context, d *deployment, scope api.Scope, timeout time.Duration) (api.Status, error) {
	return fetchWith(ctx, d, (*apiclient.Client).VisibleStatus, scope, timeout)
}

type statusMethod = func(*apiclient.Client, context.Context, api.Scope) (api.Status, error)

func fetchWith(ctx context.Context, d *deployment, method statusMethod, scope api.Scope, timeout time.Duration) (api.Status, error) {
	return queryAny(ctx, d, func(node *apiclient.Client) (api.Status, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return method(node, ctx, scope)
	})
}

// queryAny runs query against the current node, and fails over to the next address if the node is unreachable. It must
// not be used for operations, because an interrupted operation may have been applied.
func queryAny[T any](ctx context.Context, d *deployment, query func(*apiclient.Client) (T, error)) (T, error) {
	answer, err := query(d.node)
	for errors.Is(err, api.ErrNoAnswer) && ctx.Err() == nil && d.failOver(ctx) {
		answer, err = query(d.node)
	}
	return answer, err
}

// Ledger implements ledgers.Reader with queryAny.
func (d *deployment) Ledger(ctx context.Context, region geo.Region, q api.LedgerQuery) (api.LedgerPage, error) {
	return queryAny(ctx, d, func(n *apiclient.Client) (api.LedgerPage, error) { return n.Ledger(ctx, region, q) })
}

// LedgerEntry implements ledgers.Reader with queryAny.
func (d *deployment) LedgerEntry(ctx context.Context, region geo.Region, node, id string) (api.LedgerEntry, error) {
	return queryAny(ctx, d, func(n *apiclient.Client) (api.LedgerEntry, error) { return n.LedgerEntry(ctx, region, node, id) })
}

// Trace implements copies.Tracer with queryAny.
func (d *deployment) Trace(ctx context.Context, region geo.Region, q api.TraceQuery) (api.TracePage, error) {
	return queryAny(ctx, d, func(n *apiclient.Client) (api.TracePage, error) { return n.Trace(ctx, region, q) })
}

// failOver switches to the next reachable node, and reports whether there is one.
func (d *deployment) failOver(ctx context.Context) bool {
	for i, next := range d.next {
		other, err := open(next.url, d.credentials)
		if err != nil {
			continue
		}
		if answers, _ := other.probe(ctx, next.region); answers {
			d.node, d.next = other.node, d.next[i+1:]
			return true
		}
	}
	return false
}
