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
func (a Applications) Delete(ctx context.Context, name string) error {
	_, err := Operations{Coordinator: a.Coordinator, ForClient: true}.DeleteGroup(ctx, admin.DeleteGroupRequest{Name: name}, func(admin.Step) {})
	return err
}

// Put creates or updates a group for an application, and returns when its consumers exist in this region. A new
// group begins at start. Of a group that an operator manages, only the delivery settings in g.Client change.
// It returns group.ErrChanged if the group's definition is no longer old, which is nil for a new group.
func (a Applications) Put(ctx context.Context, old, g *group.Definition, start geo.Moment) error {
	o := Operations{Coordinator: a.Coordinator, ForClient: true}
	if err := o.Lead.CheckLeader(); err != nil {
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
		g.Life = o.Positions.nextRevision(known)
		g.StartAt(start, []geo.Region{o.Config.Region})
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
	g.GaveUp = o.Dead.FormerSources(known, g)
	s := lifecycle.NewSteps(func(admin.Step) {}, false)
	if err := o.record(ctx, s, known, g, fmt.Sprintf("an application configured group %s for %s", g.Name, g.Filter())); err != nil {
		return err
	}
	// A replica that does not exist yet gets its consumer later.
	return o.awaitConsumers(ctx, s, g, slices.DeleteFunc(on, func(log *logs.Log) bool {
		_, err := log.Lookup(ctx)
		return err != nil
	}))
}

// noteClient remembers the delivery settings of a definition, even if a newer one replaces it. Applications that create
// the same push consumer in two regions at once subscribe to different subjects, and both must be served.
func (a Applications) noteClient(g *group.Definition) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if g.Deleted && g == a.Positions.Definition(g.Name) {
		delete(a.clients, g.Name)
	}
	if g.Client == nil || g.Deleted {
		return
	}
	if a.clients[g.Name] == nil {
		a.clients[g.Name] = map[geo.Region]*group.Definition{}
	}
	if known := a.clients[g.Name][g.Region]; known == nil || g.Newer(known) {
		a.clients[g.Name][g.Region] = g
	}
}

// Clients returns the consumer configurations that applications have requested for g: the latest of each region.
func (a Applications) Clients(g *group.Definition) (all []*group.Client) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if g.Client != nil {
		all = append(all, g.Client)
	}
	for _, region := range slices.Sorted(maps.Keys(a.clients[g.Name])) {
		if d := a.clients[g.Name][region]; d.Life == g.Life && region != g.Region {
			all = append(all, d.Client)
		}
	}
	return append(all, g.AdoptedPush()...)
}

// Progress returns g's position on the CommitLogs of a log, and on those of its dead-letter log that hold retries for g.
func (a Applications) Progress(g *group.Definition, log geo.LogName) (all []broker.GroupProgress) {
	for _, l := range a.activeLogs(g) {
		if l.ID.Log == log || !serves(l, g) && deadletters.Source(l.ID.Log) == log {
			part := g.PartOf(l.ID, a.Config.Region)
			share := a.Positions.Share(PositionKey{Group: g.Name, Part: part}, g.Start(part), l.ID.Origin)
			all = append(all, broker.GroupProgress{Log: l.ID, Done: share.Done, Left: share.Lag})
		}
	}
	return all
}

// Idle reports whether all regions are reachable and none has members of g.
func (a Applications) Idle(g *group.Definition) bool {
	return len(a.Regions.Silent()) == 0 && !slices.ContainsFunc(a.shares(g.Name), func(s Share) bool { return len(s.Members) > 0 })
}
