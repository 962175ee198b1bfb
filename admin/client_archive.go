package admin

import (
	"context"
	"net/url"
	"strconv"

	"geomq/geo"
)

// Ledger reads a page of the ledger of region, or of q.Node in it, through any node. The error wraps ErrNotReady if the
// target does not respond.
func (c *Client) Ledger(ctx context.Context, region geo.Region, q LedgerQuery) (LedgerPage, error) {
	values := url.Values{"region": {string(region)}, "open": {strconv.FormatBool(q.Open)}}
	setIf(values, "node", q.Node)
	setIf(values, "stream", q.Stream)
	setIf(values, "after", q.After)
	if q.Limit > 0 {
		values.Set("limit", strconv.Itoa(q.Limit))
	}
	var page LedgerPage
	err := c.read(ctx, apiPath+"ledger?"+values.Encode(), &page)
	return page, err
}

// LedgerEntry reads one record from the ledger of region, or of node if it is not empty. The error wraps ErrNotFound
// for an unknown id.
func (c *Client) LedgerEntry(ctx context.Context, region geo.Region, node, id string) (LedgerEntry, error) {
	values := url.Values{"region": {string(region)}, "id": {id}}
	setIf(values, "node", node)
	var entry LedgerEntry
	err := c.read(ctx, apiPath+"ledger/entry?"+values.Encode(), &entry)
	return entry, err
}

// Events reads the events known to the node's region.
func (c *Client) Events(ctx context.Context, q EventQuery) (EventPage, error) {
	values := url.Values{"kind": q.Kinds}
	setIf(values, "after", q.After.String())
	setIf(values, "log", q.Log)
	setIf(values, "from", string(q.Region))
	if q.Limit > 0 {
		values.Set("limit", strconv.Itoa(q.Limit))
	}
	if q.Wait > 0 {
		values.Set("wait", q.Wait.String())
	}
	var page EventPage
	err := c.readWithin(ctx, requestTimeout+q.Wait, apiPath+"events?"+values.Encode(), &page)
	return page, err
}

func setIf(values url.Values, name, value string) {
	if value != "" {
		values.Set(name, value)
	}
}
