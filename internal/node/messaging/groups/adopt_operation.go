package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/broker"
	"geomq/broker/consume/consumers"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	// surveyTimeout is how long a region may take to report its consumers.
	surveyTimeout = 10 * time.Second
	// adoptTimeout is how long the operation waits for all regions to convert them.
	adoptTimeout = 30 * time.Second
)

// Durables implements api.ListDurables.
func (o Operations) Durables(ctx context.Context, q api.DurableQuery) (found []api.Durable, err error) {
	if err := o.CheckMayDefine(); err != nil {
		return nil, err
	}
	for _, log := range o.Workers.Logs() {
		selected := q.Log == "" || log.ID.Log == q.Log
		if !selected || log.ID.Log.Internal() || log.ID.Compacted() {
			continue
		}
		var d consumers.Durable
		held, err := log.Lookup(ctx)
		if err == nil {
			d, err = held.Durable(ctx, q.Team, q.Name)
		}
		if errors.Is(err, broker.ErrNoLog) || errors.Is(err, consumers.ErrNoConsumer) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", api.ErrNotReady, err)
		}
		s := d.Settings
		found = append(found, api.Durable{
			Region: o.Config.Region, Stream: log.ID.Stream(), Topics: topicsOf(log, s.Topics), AckWait: s.AckWait, Backoff: s.Backoff,
			MaxDeliver: s.MaxDeliver, MaxAckPending: s.MaxAckPending, Config: d.JSON, Created: d.Created, DeliverSubject: d.DeliverSubject,
			Floor: d.Floor, Unsupported: d.Unsupported, InPlace: d.InPlace, Paused: d.Paused, InFlight: len(d.Acked.Open),
		})
	}
	return found, nil
}

// survey returns the matching consumers of regions, in their order, and the errors of the regions that did not answer.
func (o Operations) survey(ctx context.Context, regions []geo.Region, q api.DurableQuery) ([]api.Durable, map[geo.Region]error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	found, errs := make([][]api.Durable, len(regions)), make([]error, len(regions))
	var asking sync.WaitGroup
	for i, region := range regions {
		asking.Go(func() { found[i], errs[i] = o.durablesIn(ctx, region, q) })
	}
	asking.Wait()
	failed := map[geo.Region]error{}
	for i, err := range errs {
		if err != nil {
			failed[regions[i]] = err
		}
	}
	return slices.Concat(found...), failed
}

func (o Operations) durablesIn(ctx context.Context, region geo.Region, q api.DurableQuery) ([]api.Durable, error) {
	if region == o.Config.Region {
		return o.Durables(ctx, q)
	}
	client, err := o.Peers.Holder(ctx, region)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	return client.Durables(ctx, q)
}

func logOf(d api.Durable) geo.CommitLog {
	id, _ := geo.ParseCommitLog(d.Stream) // a node has formatted it
	return id
}

// findDurables returns the consumers that op selects and a stream of their log. Both are nil if there are none.
func (o Operations) findDurables(ctx context.Context, op api.AdoptGroupRequest) (found []api.Durable, log *logs.Log, err error) {
	found, failed := o.survey(ctx, o.Settings.Current().Regions, api.DurableQuery{Name: op.Name, Team: op.Team, Log: op.Log})
	var names []string
	for _, d := range found {
		names = append(names, string(logOf(d).Log))
	}
	slices.Sort(names)
	if names = slices.Compact(names); len(names) > 1 {
		return nil, nil, fmt.Errorf("%w: the logs %s each have a consumer %s; choose one with --log", api.ErrBadRequest, strings.Join(names, ", "), op.Name)
	}
	holders := o.Settings.Current().Regions
	if len(found) > 0 {
		all := o.Workers.Logs()
		at := slices.IndexFunc(all, func(l *logs.Log) bool { return l.ID.Log == logOf(found[0]).Log })
		if at < 0 {
			return nil, nil, fmt.Errorf("%w: %s does not have the log %s; send the command to %s, with --admin", api.ErrRefused, o.Config.Region, names[0], found[0].Region)
		}
		log, holders = all[at], all[at].Regions()
	}
	for _, region := range holders {
		if err := failed[region]; err != nil {
			return nil, nil, fmt.Errorf("%w: %s did not report its consumers (%v); without their positions the group would deliver acknowledged messages again. Retry when the region is up and runs this version",
				api.ErrNotReady, region, err)
		}
	}
	return found, log, nil
}

// AdoptGroup handles an api.AdoptGroupRequest. It records a group.Adoption, on which each region's work loop acts.
func (o Operations) AdoptGroup(ctx context.Context, op api.AdoptGroupRequest, report api.Report) (api.Outcome, error) {
	if err := o.PrepareToDefine(ctx); err != nil {
		return api.Outcome{}, err
	}
	found, log, err := o.findDurables(ctx, op)
	if err != nil {
		return api.Outcome{}, err
	}
	known := o.Positions.Definition(op.Name)
	exists := known != nil && !known.Deleted
	switch {
	case len(found) == 0 && exists && known.Adopt != nil:
		return api.Outcome{Text: fmt.Sprintf("group %s has adopted its consumers already", op.Name)}, nil
	case len(found) == 0:
		return api.Outcome{}, fmt.Errorf("%w: no region has a client's durable consumer %s; check --log, and name a team's consumer with --team", api.ErrNotFound, op.Name)
	case op.Team != "" && !slices.Contains(o.Node.GroupsOf(op.Team), op.Name):
		return api.Outcome{}, fmt.Errorf("%w: team %s could not use the group; first add %s to the team's groups in the users file of every node", api.ErrRefused, op.Team, op.Name)
	}
	g, err := o.adoptingDefinition(ctx, op, known, log, found)
	if err != nil {
		return api.Outcome{}, err
	}
	on := o.logsOf(g)
	if err := o.Dead.Check(g, on); err != nil {
		return api.Outcome{}, err
	}
	g.GaveUp = o.Dead.FormerSources(known, g)

	outcome := api.Outcome{Text: adoptionText(op, g, exists, on, found)}
	s := lifecycle.NewSteps(report, op.DryRun)
	err = o.record(ctx, s, known, g, fmt.Sprintf("group %s adopts the durable consumers of that name on %s", g.Name, log.ID.Log))
	if err == nil && exists && !op.DryRun {
		o.carryProgress(known, g)
	}
	if err == nil {
		err = o.Dead.Await(ctx, s, g, on)
	}
	if err == nil {
		err = o.awaitAdoption(ctx, s, g, found)
	}
	if err != nil || op.DryRun {
		return outcome, err
	}
	return outcome, o.awaitConsumers(ctx, s, g, on)
}

// adoptingDefinition returns the group that replaces found. An existing group keeps its settings; a new one takes those of
// the newest consumer.
func (o Operations) adoptingDefinition(ctx context.Context, op api.AdoptGroupRequest, known *group.Definition, log *logs.Log, found []api.Durable) (*group.Definition, error) {
	clientOf := func(d api.Durable) *group.Client {
		return &group.Client{Stream: string(log.ID.Log), Consumer: op.Name, Config: d.Config, Created: d.Created.UnixNano()}
	}
	newest := slices.MaxFunc(found, func(a, b api.Durable) int { return a.Created.Compare(b.Created) })
	g := &group.Definition{Name: op.Name, Scope: group.Once, Life: o.Positions.nextRevision(known), Client: clientOf(newest)}
	exists := known != nil && !known.Deleted
	if exists {
		*g = *known
		if g.Client == nil {
			g.Client = clientOf(newest)
			g.Client.Managed = true
		}
	} else {
		g.SetFilter(newest.Topics)
		g.SetDelivery(newest.AckWait, newest.Backoff, newest.MaxDeliver, newest.MaxAckPending)
	}
	g.Adopt = &group.Adoption{Log: log.ID.Log, Team: op.Team, Before: max(time.Now().UnixNano(), newest.Created.UnixNano())}
	if exists && known.Adopt != nil { // a repeated operation does not find the consumers that are converted already
		g.Adopt.Push = slices.Clone(known.Adopt.Push)
	}
	subjects := map[string]bool{"": true}
	for _, d := range found {
		if why := incompatible(g, log, d.Unsupported, d.Topics); why != "" {
			return nil, fmt.Errorf("%w: the consumer %s of %s in %s cannot be adopted: %s", api.ErrRefused, g.Name, d.Stream, d.Region, why)
		}
		listed := slices.ContainsFunc(g.Adopt.Push, func(c *group.Client) bool { return c.Created == d.Created.UnixNano() })
		if !subjects[d.DeliverSubject] && !listed {
			g.Adopt.Push = append(g.Adopt.Push, clientOf(d))
		}
		subjects[d.DeliverSubject] = true
	}
	if err := cmp.Or(g.Validate(), o.fitMemory(known, g)); err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrRefused, err)
	}
	if exists {
		if known.Adopt == nil || known.Adopt.Log != log.ID.Log {
			rewindStarts(g, found)
		}
		return g, nil
	}
	g.Starts = map[group.Part]group.Start{}
	if op.New {
		startNow(ctx, g, o.logsOf(g), o.Regions.Silent())
	}
	// The committed offsets bound redelivery if a region fails before it has recorded its exact position.
	for part, floor := range floorsOf(g, found) {
		g.Starts[part] = group.Start{Life: g.Life, Floor: floor}
	}
	return g, nil
}

// rewindStarts restarts the parts of an existing group that began after the position of a consumer, as a group created
// with --from now does: it would skip that consumer's backlog. Parts that an operator has reset stay.
func rewindStarts(g *group.Definition, found []api.Durable) {
	starts := maps.Clone(g.Starts)
	for part, floor := range floorsOf(g, found) {
		if start := g.Start(part); start.Life == g.Life && (start.Floor > floor || start.Since != 0) {
			starts[part] = group.Start{Life: g.Revision + 1, Floor: floor}
		}
	}
	g.Starts = starts
}

// carryProgress keeps what the group has processed itself on the parts that rewindStarts restarted.
func (o Operations) carryProgress(known, g *group.Definition) {
	for _, share := range o.Positions.Shares(g.Name) {
		if before, now := known.Start(share.Part), g.Start(share.Part); share.Life == before.Life && now.Life > before.Life {
			done := share.Done.Without(group.UpTo(share.Began(before).Offset)).Union(group.UpTo(now.Floor))
			o.Positions.AddProgress(share.PositionKey, group.Progress{Life: now.Life, Turn: share.Turn, Done: done})
		}
	}
}

// floorsOf returns the highest committed offset among the consumers of each part.
func floorsOf(g *group.Definition, found []api.Durable) map[group.Part]geo.Offset {
	floors := map[group.Part]geo.Offset{}
	for _, d := range found {
		part := g.PartOf(logOf(d), d.Region)
		floors[part] = max(floors[part], d.Floor)
	}
	return floors
}

// adoptionText describes the result of op for the plan.
func adoptionText(op api.AdoptGroupRequest, g *group.Definition, exists bool, on []*logs.Log, found []api.Durable) string {
	text := fmt.Sprintf("group %s consumes %s and continues where the consumers of that name are", g.Name, g.Filter())
	regions := map[string]int{} // keyed by stream
	for _, d := range found {
		regions[d.Stream]++
	}
	switch others := slices.DeleteFunc(slices.Clone(on), func(log *logs.Log) bool { return regions[log.ID.Stream()] > 0 }); {
	case exists:
		text += "; the group exists, and keeps its settings and its progress"
	case len(others) > 0 && op.New:
		text += fmt.Sprintf("; on %s it starts with what is published from now on", names(others))
	case len(others) > 0:
		text += fmt.Sprintf("; on %s it starts with the oldest message (see --from)", names(others))
	}
	if len(regions) < len(found) && g.Scope == group.Once {
		text += "; warning: several regions consume the same stream; the group continues after the furthest of them, and only one region receives each message"
	}
	return text
}

// awaitAdoption returns when none of found is left in its region.
func (o Operations) awaitAdoption(ctx context.Context, s lifecycle.Steps, g *group.Definition, found []api.Durable) error {
	ctx, cancel := context.WithTimeout(ctx, adoptTimeout)
	defer cancel()
	q := api.DurableQuery{Name: g.Name, Team: g.Adopt.Team, Log: g.Adopt.Log}
	converted := func(d api.Durable) bool {
		left, err := o.durablesIn(ctx, d.Region, q)
		return err == nil && !slices.ContainsFunc(left, func(l api.Durable) bool { return l.Stream == d.Stream })
	}
	for _, d := range found {
		note := fmt.Sprintf("acknowledged through offset %d; ", d.Floor)
		if d.InPlace {
			note += "its clients stay bound"
		} else {
			note += fmt.Sprintf("it is deleted and recreated: its clients have %s to acknowledge, and may need a restart", finishTimeout)
		}
		if !d.InPlace && d.InFlight > 0 {
			note += fmt.Sprintf("; if one of its %d messages in flight stays unacknowledged, later ones may be delivered again", d.InFlight)
		}
		if d.Paused {
			note += "; its pause ends"
		}
		err := s.Do(ctx, fmt.Sprintf("convert the consumer of %s in %s", d.Stream, d.Region), 1, note, func(ctx context.Context, _ func(uint64)) error {
			if !sys.Poll(ctx, lifecycle.PollInterval, func() bool { return converted(d) }) {
				return fmt.Errorf("%w: the group is recorded, and %s converts the consumer as soon as it can (geomq group show %s)", api.ErrNotReady, d.Region, g.Name)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
