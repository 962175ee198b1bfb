package groups

import (
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/service/logs"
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

// DurableNames returns the clients' durable consumers that this node hosts on logs with several origins.
func (ad Adopter) DurableNames() []api.DurableName {
	c := &ad.durables
	c.mu.Lock()
	if c.listing == nil && time.Since(c.listedAt) > durablesTTL {
		c.listing = make(chan struct{})
		go func() {
			names := ad.listDurables()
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
	return slices.DeleteFunc(slices.Clone(c.names), func(d api.DurableName) bool { // the listing may be older than the conversion
		g := ad.Positions.Definition(d.Name)
		return g != nil && !g.Deleted && g.Adopt != nil && g.Adopt.Log == d.Log && g.Adopt.Team == d.Team &&
			c.listedAt.Before(time.Unix(0, g.Adopt.Before).Add(adoptTimeout))
	})
}

func (ad Adopter) listDurables() (names []api.DurableName) {
	replicas := slices.DeleteFunc(slices.Clone(ad.Workers.Logs()), func(log *logs.Log) bool { return log.IsOwn() || log.ID.Log.Internal() || log.ID.Compacted() })
	if len(replicas) == 0 || ad.CheckMayDefine() != nil {
		return nil
	}
	replicated := map[geo.LogName]bool{}
	for _, log := range replicas {
		replicated[log.ID.Log] = true
	}
	all, err := replicas[0].Store.Broker.LocalDurables()
	if err != nil {
		ad.Log.Debug("could not list durable consumers", "error", err)
	}
	seen := map[api.DurableName]bool{}
	for _, d := range all {
		name := api.DurableName{Region: ad.Config.Region, Node: ad.Config.Node, Log: d.Log.Log, Team: d.Team, Name: d.Name, Replica: d.Log.Origin != ad.Config.Region}
		// Clients choose these names, and status prints them in a command for the operator's shell.
		_, invalid := api.AdoptGroupRequest{Name: d.Name, Team: d.Team}.In()
		if replicated[name.Log] && d.Log.Origin != logs.ViewRegion && invalid == nil && !seen[name] {
			names, seen[name] = append(names, name), true
		}
	}
	slices.SortFunc(names, func(a, b api.DurableName) int { return strings.Compare(a.AdoptCommand(), b.AdoptCommand()) })
	return names[:min(len(names), maxDurableNames)]
}
