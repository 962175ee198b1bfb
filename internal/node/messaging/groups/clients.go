package groups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"geomq/broker/consume/virtual"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/groups/deadletters"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// Applications manages the groups that applications use as consumers of virtual streams.
type Applications struct {
	Operations // with forClient set

	mu sync.Mutex // guards clients
	// clients holds each region's latest definition with client settings, by group.
	clients map[string]map[geo.Region]*group.Definition
}

func newApplications(c *Coordinator) *Applications {
	return &Applications{
		Operations: Operations{Coordinator: c, forClient: true},
		clients:    map[string]map[geo.Region]*group.Definition{},
	}
}

// Delete deletes an application's group.
func (a *Applications) Delete(ctx context.Context, name string) error {
	_, err := a.DeleteGroup(ctx, api.DeleteGroupRequest{Name: name}, func(api.Step) {})
	return err
}

// Put creates or updates a group for an application, and returns when its consumers exist in this region. A new
// group begins at start. Of a group that an operator manages, only the delivery settings in g.Client change.
// It returns group.ErrChanged if the group's definition is no longer old, which is nil for a new group.
func (a *Applications) Put(ctx context.Context, old, g *group.Definition, start geo.Moment) error {
	if err := a.CheckMayDefine(); err != nil {
		return err
	}
	if err := a.sync.awaitKnown(ctx); err != nil { // another region may have a group of this name
		return err
	}
	known := a.Positions.Definition(g.Name)
	switch absent := known == nil || known.Deleted; {
	case absent && old != nil: // deleted meanwhile
		return group.ErrChanged
	case !absent && known != old: // created or updated meanwhile
		return group.ErrChanged
	case absent:
		g.Life = a.Positions.nextRevision(known)
		g.StartAt(start, []geo.Region{a.Config.Region})
	case known.Managed():
		client := *g.Client
		client.Managed = true
		*g = *known
		g.Client = &client
	default:
		g.Life = known.Life
		g.Starts = known.Starts
		g.Client.Created = known.Client.Created
		g.PausedUntil = known.PausedUntil
	}
	on := a.logsOf(g)
	if err := errors.Join(g.Validate(), a.Dead.Check(g, on), checkSize(g)); err != nil {
		return err
	}
	if err := a.fitMemory(known, g); err != nil {
		return err
	}
	g.GaveUp = a.Dead.FormerSources(known, g)
	if old == nil && g.Ephemeral() {
		a.claim(ctx, g)
		if a.Positions.Definition(g.Name) != known { // another region's definition has arrived meanwhile
			return group.ErrChanged
		}
	}
	s := lifecycle.NewSteps(func(api.Step) {}, false)
	if err := a.record(ctx, s, known, g, fmt.Sprintf("an application configured group %s for %s", g.Name, abbreviate(g.Filter()))); err != nil {
		return err
	}
	// A replica that does not exist yet gets its consumer later.
	stored := slices.DeleteFunc(on, func(log *logs.Log) bool {
		_, err := a.of(log).recentLookup(ctx)
		return err != nil
	})
	if !g.Ephemeral() {
		return a.awaitConsumers(ctx, s, g, stored)
	}
	// Subscribers often start many ephemeral consumers at once, and do not retry. The group is recorded, and their
	// requests wait for its consumers, so a busy broker need not fail them.
	short, cancel := context.WithTimeout(ctx, ephemeralCreateTimeout)
	defer cancel()
	_ = a.awaitConsumers(short, s, g, stored)
	return nil
}

// maxDefinitionSize leaves room in a control record for the text, and for later changes such as a pause or the deletion.
const maxDefinitionSize = 60 << 10

// checkSize refuses an application's group whose definition would not fit into a control record.
func checkSize(g *group.Definition) error {
	data, err := json.Marshal(g)
	if err != nil || len(data) <= maxDefinitionSize {
		return err
	}
	return fmt.Errorf("%w: its configuration takes %d bytes, in which filter subjects count twice, and the limit is %d; use wildcards, or less metadata",
		group.ErrDefinition, len(data), maxDefinitionSize)
}

// abbreviate describes a filter for the text of an event.
func abbreviate(filter geo.Topics) string {
	const shown = 3
	if len(filter) <= shown {
		return filter.String()
	}
	return fmt.Sprintf("%s and %d more", filter[:shown], len(filter)-shown)
}

// ephemeralCreateTimeout limits the wait for the consumers of an ephemeral group.
const ephemeralCreateTimeout = time.Second

// AwaitServing blocks until this node knows the other regions' assignments. It returns an error if ctx ends first, or if
// no work is assigned to this region in its current state.
func (a *Applications) AwaitServing(ctx context.Context) error {
	if err := a.sync.awaitKnown(ctx); err != nil {
		return err
	}
	table, _ := a.Regions.States()
	if own := table.Of(a.Config.Region); own.StandIn != a.Config.Region {
		return fmt.Errorf("%s is %s, and serves no consumer groups", a.Config.Region, own.State)
	}
	return nil
}

// Pause stops a group's deliveries in all regions until a time, which may have passed, and returns the new definition.
// It returns group.ErrChanged if the group's definition is no longer old.
func (a *Applications) Pause(ctx context.Context, old *group.Definition, until time.Time) (*group.Definition, error) {
	if err := a.CheckMayDefine(); err != nil {
		return nil, err
	}
	if a.Positions.Definition(old.Name) != old {
		return nil, group.ErrChanged
	}
	g := *old
	g.PausedUntil = until
	text := "an application resumed group " + g.Name
	if g.Paused(time.Now()) {
		text = fmt.Sprintf("an application paused group %s until %s", g.Name, until.Format(time.RFC3339))
	}
	return &g, a.record(ctx, lifecycle.NewSteps(func(api.Step) {}, false), old, &g, text)
}

// Reset moves a group on one log in all regions, and returns the new definition. It returns group.ErrChanged if the
// group's definition is no longer old.
func (a *Applications) Reset(ctx context.Context, old *group.Definition, to group.Rewind) (*group.Definition, error) {
	if err := a.CheckMayDefine(); err != nil {
		return nil, err
	}
	g := *old
	g.Starts = map[group.Part]group.Start{}
	maps.Copy(g.Starts, old.Starts)
	life := old.Revision + 1
	for _, log := range a.logsOf(old) {
		if log.ID.Log != to.Log {
			continue
		}
		_, extent, err := lifecycle.Lookup(ctx, log)
		if err != nil {
			return nil, err
		}
		for _, part := range parts(log, old, "") {
			floor := to.Moment.Floor(log.ID.Stream())
			start := group.Start{Floor: floor.Offset, Since: floor.Since, Again: extent.Last}
			if to.Committed {
				start = a.committedStart(old, log.ID, part, floor.Offset)
			}
			start.Life = life
			g.Starts[part] = start
		}
	}
	if a.Positions.Definition(old.Name) != old {
		return nil, group.ErrChanged
	}
	text := fmt.Sprintf("an application reset group %s on %s", g.Name, to.Log)
	return &g, a.record(ctx, lifecycle.NewSteps(func(api.Step) {}, false), old, &g, text)
}

// committedStart returns the start at a part's committed offset. local is that of the consumer in this region.
func (a *Applications) committedStart(g *group.Definition, log geo.CommitLog, part group.Part, local geo.Offset) group.Start {
	before := g.Start(part)
	share := a.Positions.Share(PositionKey{Group: g.Name, Part: part}, before, log.Origin)
	start := group.Start{Floor: share.Done.Floor(), Since: share.Began(before).Since, Again: before.Again}
	if part == g.PartOf(log, a.Config.Region) {
		start.Floor = max(start.Floor, local)
	}
	return start
}

// noteClient remembers the delivery settings of a definition, even if a newer one replaces it. Applications that create
// the same push consumer in two regions at once subscribe to different subjects, and both must be served.
func (a *Applications) noteClient(g *group.Definition) {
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

// forgetClients drops the delivery settings of expired groups.
func (a *Applications) forgetClients(names []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range names {
		delete(a.clients, name)
	}
}

// Clients returns the consumer configurations that applications have requested for g: the latest of each region.
func (a *Applications) Clients(g *group.Definition) (all []*group.Client) {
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
func (a *Applications) Progress(g *group.Definition, log geo.LogName) (all []virtual.Progress) {
	var related []*logs.Log // sessions call this several times per second, and a node may have thousands of parts
	for _, l := range a.Workers.Logs() {
		if l.ID.Log == log || deadletters.Source(l.ID.Log) == log {
			related = append(related, l)
		}
	}
	for _, l := range a.activeAmong(related, g) {
		if l.ID.Log == log || !serves(l, g) {
			part := g.PartOf(l.ID, a.Config.Region)
			share := a.Positions.Share(PositionKey{Group: g.Name, Part: part}, g.Start(part), l.ID.Origin)
			all = append(all, virtual.Progress{Log: l.ID, Done: share.Done, Left: share.Lag, Assigned: share.Turn.Region == a.Config.Region})
		}
	}
	return all
}

// Parts returns the CommitLogs from which the members of g receive messages, whichever region works on them.
func (a *Applications) Parts(g *group.Definition) (parts []geo.CommitLog) {
	for _, l := range a.activeLogs(g) {
		parts = append(parts, l.ID)
	}
	return parts
}

// Idle reports whether all regions are reachable, none has members of g, and no message of g is within its ack wait or waits for a
// delayed redelivery.
//
// A region that has not been added yet learns of groups, but not of their members. Only the region that has defined the
// group therefore decides, for as long as it is part of the deployment.
func (a *Applications) Idle(g *group.Definition) bool {
	if g.Region != a.Config.Region && slices.Contains(a.Settings.Current().Regions, g.Region) {
		return false
	}
	active := func(s Share) bool { return len(s.Members) > 0 || s.Leased }
	return len(a.Regions.Silent()) == 0 && !slices.ContainsFunc(a.shares(g.Name), active)
}
