package node

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"geomq/broker/consume/virtual"
	"geomq/configs"
	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/groups"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
)

// catalog implements virtual.Catalog, cursors.Reasons and cursors.Groups. The broker uses it from its start, before the
// node's components exist.
type catalog struct {
	shared     *service.Shared
	metadata   *metadata
	components *components
	workers    *workerSet
	streams    atomic.Pointer[streamList] // the last result of Streams, which each pull request needs
}

// streamList has the virtual streams of some settings and dead-letter logs. Both are replaced when they change.
type streamList struct {
	settings *configs.Config
	dead     []configs.Log
	streams  []virtual.Stream
}

func (c *catalog) Streams() []virtual.Stream {
	settings := c.shared.Settings.Current()
	dead := c.metadata.deadLetterLogs.All()
	list := c.streams.Load()
	if list == nil || list.settings != settings || !sameSlice(list.dead, dead) {
		list = &streamList{settings, dead, streamsOf(slices.Concat(settings.Logs, dead), c.shared.Config.Region)}
		c.streams.Store(list)
	}
	return list.streams
}

// sameSlice reports whether a and b have the same memory.
func sameSlice[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

func streamsOf(all []configs.Log, region geo.Region) (streams []virtual.Stream) {
	for _, log := range all {
		if !slices.Contains(log.Regions, region) {
			continue
		}
		whole := virtual.Stream{
			Name: string(log.Name), Log: log.Name, Topics: log.Topics, Duplicates: log.EffectiveDedupeWindow(),
			MaxAge: log.Retention.MaxAge, MaxBytes: int64(log.Retention.MaxBytes), MaxMsgs: log.Retention.MaxEntries,
		}
		streams = append(streams, whole)
		for _, alias := range log.Aliases {
			stream := whole
			stream.Name = alias.Name
			if len(alias.Topics) > 0 {
				stream.Topics, stream.Partial = alias.Topics, true
			}
			streams = append(streams, stream)
		}
	}
	return streams
}

func (c *catalog) Parts(log geo.LogName) (parts []geo.CommitLog) {
	if !c.components.ready.Load() {
		return nil
	}
	for _, w := range c.workers.all() {
		if w.ID.Log == log {
			parts = append(parts, w.ID)
		}
	}
	origin := func(id geo.CommitLog) geo.Region {
		if id.Origin == c.shared.Config.Region {
			return "" // sorts first
		}
		return id.Origin
	}
	slices.SortFunc(parts, func(a, b geo.CommitLog) int {
		return cmp.Or(cmp.Compare(origin(a), origin(b)), cmp.Compare(a.Queue, b.Queue))
	})
	return parts
}

func (c *catalog) Leader() string {
	if !c.components.ready.Load() || c.shared.Role.CheckLeader() != nil {
		return ""
	}
	if name, known := c.shared.Role.StreamLeader(c.shared.Broker, geo.ControlLog(c.shared.Config.Region)); known {
		return name
	}
	return ""
}

func (c *catalog) Groups() []*group.Definition {
	if !c.components.ready.Load() {
		return nil
	}
	all := c.metadata.positions.Definitions()
	return all
}

func (c *catalog) Group(name string) *group.Definition {
	if g := c.metadata.positions.Definition(name); g != nil && !g.Deleted && c.components.ready.Load() {
		return g
	}
	return nil
}

func (c *catalog) Explained(ctx context.Context, id geo.CommitLog) (geo.Ranges, error) {
	if !c.components.ready.Load() {
		return nil, api.ErrNotReady
	}
	if id.Origin == logs.ViewRegion {
		return c.components.views.Explained(ctx, id)
	}
	held, err := c.shared.Store.Lookup(ctx, id)
	if err != nil {
		return nil, err
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return nil, err
	}
	return held.Explained(ctx, extent.Epochs)
}

func (c *catalog) Sequences() virtual.Sequences { return c.metadata.sequences }

func (c *catalog) Declaration(stream string) []byte { return c.metadata.declarations.Of(stream) }

// The remaining methods take a group or follow a call of Parts or Leader, so the components exist.

func (c *catalog) groups() *groups.Applications {
	return c.components.groups.Applications
}

func (c *catalog) Clients(g *group.Definition) []*group.Client { return c.groups().Clients(g) }
func (c *catalog) Silent() []geo.Region                        { return c.components.failover.Silent() }

// Idle always returns false at a witness. Regions do not send it their members, so every group would seem unused.
func (c *catalog) Idle(g *group.Definition) bool {
	cfg := c.shared.Settings.Current()
	return slices.Contains(cfg.Regions, cfg.Region) && c.groups().Idle(g)
}

func (c *catalog) Spread(name geo.LogName) geo.Spread {
	log, _ := c.shared.Configured.Named(name)
	return c.components.queues.SpreadOf(log, c.shared.Config.Region)
}

func (c *catalog) Declare(ctx context.Context, stream string, declaration []byte) error {
	err := c.metadata.declarations.Declare(ctx, c.shared.Events, c.shared.Config.Region, stream, declaration)
	if errors.Is(err, api.ErrRefused) {
		return virtual.Refusal(err)
	}
	return err
}

func (c *catalog) Progress(g *group.Definition, log geo.LogName) []virtual.Progress {
	return c.groups().Progress(g, log)
}

func (c *catalog) GroupParts(g *group.Definition) []geo.CommitLog { return c.groups().Parts(g) }

func (c *catalog) Now(ctx context.Context, log geo.LogName) geo.Moment {
	return logs.Now(ctx, c.logsOf(log), c.Silent())
}

func (c *catalog) At(ctx context.Context, log geo.LogName, t time.Time, older map[geo.CommitLog]geo.Offset) (geo.Moment, error) {
	return logs.At(ctx, c.logsOf(log), c.Silent(), t, older)
}

func (c *catalog) Locate(ctx context.Context, part geo.CommitLog, floor geo.Floor, requested time.Time) (geo.Floor, error) {
	w := c.workers.of(part)
	if w == nil {
		return floor, nil
	}
	return w.Locate(ctx, floor, requested)
}

func (c *catalog) logsOf(log geo.LogName) (on []*logs.Log) {
	for _, w := range c.workers.all() {
		if w.ID.Log == log {
			on = append(on, w.Log)
		}
	}
	return on
}

func (c *catalog) AwaitServing(ctx context.Context) error { return c.groups().AwaitServing(ctx) }

func (c *catalog) PutGroup(ctx context.Context, old, g *group.Definition, start geo.Moment) error {
	return permanent(c.groups().Put(ctx, old, g, start))
}

func (c *catalog) PauseGroup(ctx context.Context, old *group.Definition, until time.Time) (*group.Definition, error) {
	g, err := c.groups().Pause(ctx, old, until)
	return g, permanent(err)
}

func (c *catalog) ResetGroup(ctx context.Context, old *group.Definition, to group.Rewind) (*group.Definition, error) {
	g, err := c.groups().Reset(ctx, old, to)
	return g, permanent(err)
}

func (c *catalog) DeleteGroup(ctx context.Context, name string) error {
	return permanent(c.groups().Delete(ctx, name))
}

// permanent marks the errors about a group after which a client should not retry.
func permanent(err error) error {
	if errors.Is(err, api.ErrRefused) || errors.Is(err, group.ErrDefinition) {
		reason := strings.TrimPrefix(err.Error(), group.ErrDefinition.Error()+": ")
		return virtual.Refusal(errors.New("the consumer group for this consumer is refused: " + reason))
	}
	return err
}

func (c *catalog) Deliverable(id geo.CommitLog) (geo.Offset, <-chan struct{}) {
	return c.components.confirmations.Deliverable(id)
}

func (c *catalog) SkipCopy(ctx context.Context, name string, life uint64, message dedupe.Location, candidates []dedupe.Location) bool {
	return c.components.groups.SkipCopy(ctx, name, life, message, candidates)
}

func (c *catalog) WarnOfCopies(log geo.LogName, reason string) {
	c.components.groups.WarnOfCopies(log, reason)
}

func (c *catalog) OffsetsOf(ctx context.Context, id geo.CommitLog) (geo.Range, error) {
	return c.components.groups.OffsetsOf(ctx, id)
}

func (c *catalog) EntriesOf(ctx context.Context, id geo.CommitLog, r geo.Range) iter.Seq2[*entry.Entry, error] {
	held, err := c.shared.Store.Lookup(ctx, id)
	if err != nil {
		return func(yield func(*entry.Entry, error) bool) { yield(nil, err) }
	}
	return logs.Entries(ctx, held, r)
}
