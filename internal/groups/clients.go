package groups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"geomq/admin"
	"geomq/broker"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/groups/deadletters"
	"geomq/internal/lifecycle"
	"geomq/internal/logs"
)

// Applications manages the groups that applications use as durable consumers of virtual streams.
type Applications struct{ *Coordinator }

// Delete deletes an application's group.
func (k Applications) Delete(ctx context.Context, name string) error {
	_, err := Operations{Coordinator: k.Coordinator, ForClient: true}.DeleteGroup(ctx, admin.DeleteGroupOrder{Name: name}, func(admin.Step) {})
	return err
}

// Put creates or updates a group for an application, and returns when its consumers exist in this region. A new
// group starts after the offsets in floors. Of a group that an operator manages, only the delivery settings in g.Client change.
// It returns group.ErrChanged if the group's definition is no longer old, which is nil for a new group.
func (k Applications) Put(ctx context.Context, old, g *group.Definition, floors map[geo.CommitLog]geo.Offset) error {
	o := Operations{Coordinator: k.Coordinator, ForClient: true}
	if err := o.Lead.Elsewhere(); err != nil {
		return err
	}
	select {
	case <-o.known: // another region may have a group of this name
	case <-ctx.Done():
		return fmt.Errorf("%w: %s is still asking other regions for their groups; retry", admin.ErrNotReady, o.Config.Region)
	}
	known := o.Positions.Definition(g.Name)
	switch absent := known == nil || known.Deleted; {
	case absent && old != nil || !absent && known != old:
		return group.ErrChanged
	case absent:
		g.Life, g.Starts = nextRevision(known), nil
		for id, floor := range floors {
			if g.Starts == nil {
				g.Starts = map[group.Part]group.Start{}
			}
			g.Starts[g.PartOf(id, o.Config.Region)] = group.Start{Life: g.Life, Floor: floor}
		}
	case known.Managed():
		client := *g.Client
		*g, client.Managed = *known, true
		g.Client = &client
	default:
		g.Life, g.Starts, g.Client.Created = known.Life, known.Starts, known.Client.Created
	}
	on := o.logsOf(g)
	if err := errors.Join(g.Validate(), o.Dead.Check(g, on)); err != nil {
		return err
	}
	g.GaveUp = o.Dead.GaveUp(known, g)
	s := lifecycle.NewSteps(func(admin.Step) {}, false)
	if err := o.record(ctx, s, known, g, fmt.Sprintf("an application configured group %s for %s", g.Name, g.Filter())); err != nil {
		return err
	}
	// A replica that does not exist yet gets its consumer later.
	return o.awaitConsumers(ctx, s, g, slices.DeleteFunc(on, func(d *logs.Log) bool {
		_, err := d.Lookup(ctx)
		return err != nil
	}))
}

// noteClient remembers the delivery settings of a definition, even if a newer one replaces it. Applications that create
// the same push consumer in two regions at once subscribe to different subjects, and both must be served.
func (k Applications) noteClient(g *group.Definition) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if g.Deleted && g == k.Positions.Definition(g.Name) {
		delete(k.clients, g.Name)
	}
	if g.Client == nil || g.Deleted {
		return
	}
	if k.clients[g.Name] == nil {
		k.clients[g.Name] = map[geo.Region]*group.Definition{}
	}
	if known := k.clients[g.Name][g.Region]; known == nil || g.Newer(known) {
		k.clients[g.Name][g.Region] = g
	}
}

// Clients returns the consumer configurations that applications have requested for g: the latest of each region.
func (k Applications) Clients(g *group.Definition) (all []*group.Client) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if g.Client != nil {
		all = append(all, g.Client)
	}
	for _, region := range slices.Sorted(maps.Keys(k.clients[g.Name])) {
		if d := k.clients[g.Name][region]; d.Life == g.Life && region != g.Region {
			all = append(all, d.Client)
		}
	}
	return append(all, g.AdoptedPush()...)
}

// Progress returns g's position on the CommitLogs of a log, and on those of its dead-letter log that hold retries for g.
func (k Applications) Progress(g *group.Definition, log geo.LogName) (all []broker.GroupProgress) {
	for _, d := range k.activeLogs(g) {
		if d.ID.Log == log || !serves(d, g) && deadletters.Source(d.ID.Log) == log {
			part := g.PartOf(d.ID, k.Config.Region)
			share := k.Positions.Share(PositionKey{Group: g.Name, Part: part}, g.Start(part), d.ID.Origin)
			all = append(all, broker.GroupProgress{Log: d.ID, Done: share.Done, Left: share.Left})
		}
	}
	return all
}

// Idle reports whether all regions are reachable and none has members of g.
func (k Applications) Idle(g *group.Definition) bool {
	return len(k.Regions.Silent()) == 0 && !slices.ContainsFunc(k.shares(g.Name), func(s Share) bool { return len(s.Members) > 0 })
}
