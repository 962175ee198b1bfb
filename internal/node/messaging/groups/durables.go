package groups

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

const (
	// durablesTTL is how long status requests share one listing of the broker's consumers.
	durablesTTL = 10 * time.Second
	// durablesWait is how long a status request waits for a new listing before it uses the previous one.
	durablesWait = 200 * time.Millisecond
	// maxDurableNames bounds the size of a status.
	maxDurableNames = 1000
)

// durableCache holds the latest listing of clients' durable consumers. It is refreshed only on demand.
type durableCache struct {
	mu       sync.Mutex // guards the following fields
	names    []api.DurableName
	listedAt time.Time
	listing  chan struct{} // closed when the running refresh ends; nil if none is running
}

// get returns the latest listing, which the caller must not modify, and its time. It first refreshes an outdated one with list.
func (c *durableCache) get(list func() []api.DurableName) ([]api.DurableName, time.Time) {
	c.mu.Lock()
	if c.listing == nil && time.Since(c.listedAt) > durablesTTL {
		c.listing = make(chan struct{})
		go func() {
			names := list()
			c.mu.Lock()
			defer c.mu.Unlock()
			close(c.listing)
			c.names = names
			c.listedAt = time.Now()
			c.listing = nil
		}()
	}
	listing := c.listing
	c.mu.Unlock()
	if listing != nil {
		select {
		case <-listing:
		case <-time.After(durablesWait):
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.names, c.listedAt
}

// DurableNames returns the clients' durable consumers on the parts that this node leads, if their logs have several origins.
func (c *Coordinator) DurableNames() []api.DurableName {
	names, listedAt := c.durables.get(c.listDurables)
	return slices.DeleteFunc(slices.Clone(names), func(d api.DurableName) bool { // the listing may be older than the conversion
		g := c.Positions.Definition(d.Name)
		return g != nil && !g.Deleted && g.Adopt != nil && g.Adopt.Log == d.Log && g.Adopt.Team == d.Team &&
			listedAt.Before(time.Unix(0, g.Adopt.Before).Add(adoptTimeout))
	})
}

func (c *Coordinator) listDurables() (names []api.DurableName) {
	replicas := slices.DeleteFunc(slices.Clone(c.Workers.Logs()), func(log *logs.Log) bool { return log.IsOwn() || log.ID.Log.Internal() || log.ID.Compacted() })
	if len(replicas) == 0 || c.CheckMayDefine() != nil {
		return nil
	}
	replicated := map[geo.LogName]bool{}
	for _, log := range replicas {
		replicated[log.ID.Log] = true
	}
	ctx, cancel := context.WithTimeout(context.Background(), jsapi.Timeout)
	defer cancel()
	all, err := replicas[0].Store.Broker.LocalDurables(ctx)
	if err != nil {
		c.Log.Debug("could not list durable consumers", "error", err)
	}
	seen := map[api.DurableName]bool{}
	for _, d := range all {
		name := api.DurableName{Region: c.Config.Region, Node: c.Config.Node, Log: d.Log.Log, Team: d.Team, Name: d.Name, Replica: d.Log.Origin != c.Config.Region}
		// Clients choose these names, and status prints them in a command for the operator's shell.
		_, invalid := api.AdoptGroupRequest{Name: d.Name, Team: d.Team}.In()
		if replicated[name.Log] && d.Log.Origin != logs.ViewRegion && invalid == nil && !seen[name] {
			names, seen[name] = append(names, name), true
		}
	}
	slices.SortFunc(names, func(a, b api.DurableName) int { return strings.Compare(a.AdoptCommand(), b.AdoptCommand()) })
	return names[:min(len(names), maxDurableNames)]
}
