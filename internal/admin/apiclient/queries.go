package apiclient

import (
	"context"
	"fmt"
	"net/url"
	"strconv"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// Ledger reads a page of the ledger of region, or of q.Node in it, through any node. The error wraps ErrNotReady if the
// target does not respond.
func (c *Client) Ledger(ctx context.Context, region geo.Region, q api.LedgerQuery) (api.LedgerPage, error) {
	values := url.Values{"region": {string(region)}, "open": {strconv.FormatBool(q.Open)}}
	setIf(values, "node", q.Node)
	setIf(values, "stream", q.Stream)
	setIf(values, "after", q.After)
	if q.Limit > 0 {
		values.Set("limit", strconv.Itoa(q.Limit))
	}
	var page api.LedgerPage
	err := c.read(ctx, api.Prefix+"ledger?"+values.Encode(), &page)
	return page, err
}

// LedgerEntry reads one record from the ledger of region, or of node if it is not empty. The error wraps ErrNotFound
// for an unknown id.
func (c *Client) LedgerEntry(ctx context.Context, region geo.Region, node, id string) (api.LedgerEntry, error) {
	values := url.Values{"region": {string(region)}, "id": {id}}
	setIf(values, "node", node)
	var entry api.LedgerEntry
	err := c.read(ctx, api.Prefix+"ledger/entry?"+values.Encode(), &entry)
	return entry, err
}

// Events reads the events known to the node's region.
func (c *Client) Events(ctx context.Context, q api.EventQuery) (api.EventPage, error) {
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
	var page api.EventPage
	err := c.Get(ctx, RequestTimeout+q.Wait, api.Prefix+"events?"+values.Encode(), &page)
	return page, err
}

func setIf(values url.Values, name, value string) {
	if value != "" {
		values.Set(name, value)
	}
}

// Groups lists the consumer groups known to the node's region.
func (c *Client) Groups(ctx context.Context) ([]api.Group, error) {
	var list api.GroupList
	err := c.read(ctx, api.Prefix+"groups", &list)
	return list.Groups, err
}

// DeadLetters lists up to limit of a group's newest dead letters from the node's region.
func (c *Client) DeadLetters(ctx context.Context, name string, limit int) ([]api.DeadLetter, error) {
	return c.MatchingDeadLetters(ctx, name, "", limit)
}

// MatchingDeadLetters is like DeadLetters for those that pass a filter. A node of 0.5.0 ignores the filter.
func (c *Client) MatchingDeadLetters(ctx context.Context, name string, filter api.LetterFilter, limit int) ([]api.DeadLetter, error) {
	var list api.DeadLetterList
	path := fmt.Sprintf("%sgroups/%s/dead-letters?limit=%d&subject=%s", api.Prefix, url.PathEscape(name), limit, url.QueryEscape(string(filter)))
	err := c.read(ctx, path, &list)
	return list.Letters, err
}

// Losses lists the reports of possible losses that no operator has accepted.
func (c *Client) Losses(ctx context.Context) (list api.LossList, err error) {
	err = c.read(ctx, api.Prefix+"losses", &list)
	return list, err
}

// Delayed lists up to limit pending messages. See [api.ListDelayed].
func (c *Client) Delayed(ctx context.Context, name string, limit int) (list api.DelayedList, err error) {
	err = c.read(ctx, fmt.Sprintf("%slater?log=%s&limit=%d", api.Prefix, url.QueryEscape(name), limit), &list)
	return list, err
}

// Durables returns the consumers in the node's region that match q.
func (c *Client) Durables(ctx context.Context, q api.DurableQuery) ([]api.Durable, error) {
	var list api.DurableList
	query := url.Values{"team": {q.Team}, "log": {string(q.Log)}}
	err := c.read(ctx, api.Prefix+"durables/"+url.PathEscape(q.Name)+"?"+query.Encode(), &list)
	return list.Durables, err
}

// Lags returns the last hour's replication lag for this node's links or for all links.
func (c *Client) Lags(ctx context.Context, scope api.Scope) (api.LagHistory, error) {
	var all api.LagHistory
	err := c.read(ctx, api.Prefix+"lags?scope="+string(scope), &all)
	return all, err
}

// LaterBacklog counts a stream's pending messages. See [api.CountDelayed].
func (c *Client) LaterBacklog(ctx context.Context, stream string) (backlog api.LaterBacklog, err error) {
	err = c.read(ctx, api.Prefix+"later/backlog?log="+url.QueryEscape(stream), &backlog)
	return backlog, err
}

// KeptLogs returns the node's settings that can delete data. See [api.ShowKeptLogs].
func (c *Client) KeptLogs(ctx context.Context) (kept api.KeptLogs, err error) {
	err = c.read(ctx, api.Prefix+"logs/kept", &kept)
	return kept, err
}

// Reach makes the node check the non-empty addresses of to, and return its own. It requires Login.Secret. Errors wrap
// ErrNoAnswer, ErrForeign or ErrForbidden.
func (c *Client) Reach(ctx context.Context, to api.Ports) (api.Connectivity, error) {
	q := url.Values{}
	for name, value := range map[string]string{
		"region": string(to.Region), "node": to.Node, "boot": to.Boot, "nats": to.NATS, "gossip": to.Gossip, "admin": to.Admin,
	} {
		if value != "" {
			q.Set(name, value)
		}
	}
	var answer api.Connectivity
	err := c.read(ctx, api.Prefix+"reach?"+q.Encode(), &answer)
	return answer, err
}

// Trace searches region's copy of a log for a message, through any node.
func (c *Client) Trace(ctx context.Context, region geo.Region, q api.TraceQuery) (api.TracePage, error) {
	values := url.Values{"region": {string(region)}, "stream": {q.Stream}, "id": {q.ID}}
	for name, offset := range map[string]geo.Offset{"first": q.Range.First, "last": q.Range.Last} {
		if offset > 0 {
			values.Set(name, strconv.FormatUint(uint64(offset), 10))
		}
	}
	for name, at := range map[string]time.Time{"since": q.Since, "until": q.Until} {
		if !at.IsZero() {
			values.Set(name, at.Format(time.RFC3339Nano))
		}
	}
	var page api.TracePage
	err := c.read(ctx, api.Prefix+"trace?"+values.Encode(), &page)
	return page, err
}
