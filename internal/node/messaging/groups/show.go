package groups

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/admin/api"
)

// Problems returns the groups that are stuck on this node, have lost messages to retention or damage in this
// region, or wait here while their members are in a region that has not failed back yet.
func (c *Coordinator) Problems() (all []api.Problem) {
	add := func(log, text string) {
		all = append(all, api.Problem{Kind: api.ProblemGroup, Grave: true, Region: c.Config.Region, Log: log, Text: text})
	}
	for _, l := range c.Workers.Logs() {
		for _, text := range c.of(l).status.stuckGroups() {
			add(l.ID.Stream(), text)
		}
	}
	table, _ := c.Regions.States()
	definitions := c.Positions.Definitions()
	for _, g := range definitions {
		if g.Deleted || g.Ephemeral() {
			continue
		}
		for _, s := range c.shares(g.Name) {
			log, _, _ := strings.Cut(string(s.Part), "/")
			if lost := unacceptedLoss(g, s); lost > 0 && s.Turn.Region == c.Config.Region {
				add(log, lossText(g.Name, s.Part, lost))
			}
			if text := awaitingFailback(c.Config.Region, s, table); text != "" && g.Scope == group.Once {
				all = append(all, api.Problem{Kind: api.ProblemRegion, Region: c.Config.Region, Log: string(s.Part), Text: text})
			}
		}
	}
	return all
}

// shares returns the parts of a group's work, except those in removed regions and those of logs that left with a removed
// region. Their positions are kept in case the region is added again, but no region updates them.
func (c *Coordinator) shares(name string) []Share {
	removed := func(r geo.Region) bool { return r != "" && !slices.Contains(c.Settings.Current().Regions, r) }
	return slices.DeleteFunc(c.Positions.Shares(name), func(s Share) bool {
		stream, region, _ := strings.Cut(string(s.Part), "/")
		id, err := geo.ParseCommitLog(stream)
		logRemoved := err == nil && removed(id.Origin) && c.Workers.Find(id) == nil
		return logRemoved || removed(geo.Region(region))
	})
}

// awaitingFailback explains why a part assigned to self is stalled until a failback, or returns "".
func awaitingFailback(self geo.Region, s Share, table states.Table) string {
	serves := func(r geo.Region) bool { return table.Of(r).StandIn == r }
	back := slices.IndexFunc(s.Members, func(r geo.Region) bool { return table.Of(r).State == states.Returning })
	if s.Turn.Region != self || s.Lag == 0 || back < 0 || slices.ContainsFunc(s.Members, serves) {
		return ""
	}
	home := s.Members[back]
	return fmt.Sprintf("group %s is stalled on %s: it is assigned to %s, but its members are in %s; it fails back when %s has caught up and been healthy for at least failover.home_after, or now with: geomq failback %s",
		s.Group, s.Part, self, home, home, home)
}

// Groups implements api.ListGroups.
func (c *Coordinator) Groups(ctx context.Context) ([]api.Group, error) {
	definitions := c.Positions.Definitions()
	var all []api.Group
	for _, g := range definitions {
		if !g.Deleted {
			all = append(all, c.describe(ctx, g))
		}
	}
	return all, nil
}

func (c *Coordinator) describe(ctx context.Context, g *group.Definition) api.Group {
	shown := api.Group{
		Name: g.Name, Topic: geo.Topic(g.Filter().String()), Scope: g.Scope, Ordered: g.Ordered, AckWaitSeconds: g.AckWait.Seconds(), MaxDeliver: g.MaxDeliver, MaxAckPending: g.InFlight(),
		Parts: []api.GroupPart{}, DeadLettered: c.Dead.Added(g.Name),
	}
	if g.Paused(time.Now()) {
		shown.PausedUntil = g.PausedUntil
	}
	if !g.Managed() {
		shown.CreatedOn = g.Client.Stream
	}
	if g.Ephemeral() {
		shown.Ephemeral = g.Client.Consumer
	}
	for _, wait := range g.Backoff {
		shown.BackoffSeconds = append(shown.BackoffSeconds, wait.Seconds())
	}
	table, _ := c.Regions.States()
	silent := c.Regions.Silent()
	absent := func(r geo.Region) bool {
		return slices.Contains(silent, r) || !slices.Contains(c.Settings.Current().Regions, r)
	}
	for _, s := range c.shares(g.Name) {
		log, own, _ := strings.Cut(string(s.Part), "/")
		part := api.GroupPart{
			Log: log, Region: s.Turn.Region, Turn: s.Turn.Number, Floor: s.Done.Floor(), Above: s.Done.Above(), Left: s.Lag, Repeats: s.Repeats, Twice: s.Twice,
			Members: slices.DeleteFunc(append([]geo.Region{}, s.Members...), absent), Expired: unacceptedLoss(g, s), LeftUnknown: s.Unknown, Stuck: s.Stuck,
		}
		switch worker := s.Turn.Region; {
		case slices.Contains(silent, worker) || table.Of(worker).State == states.Down || table.Of(worker).Impairment != "":
			part.LeftUnknown = fmt.Sprintf("%s is unavailable", worker)
		case !s.Current || s.Life < g.Start(s.Part).Life:
			part.LeftUnknown = fmt.Sprintf("%s has not reported it yet", worker)
		}
		id, _ := geo.ParseCommitLog(log) // an invalid name matches no log
		d := c.Workers.Find(id)
		if d != nil && (own == "" || own == string(c.Config.Region)) {
			c.of(d).status.annotate(g.Name, &part)
		}
		if d != nil && c.Dead.Logs.Retries(&d.Config, g) != nil && part.Left+part.Expired == 0 && part.Stuck == "" {
			continue // no retries are waiting
		}
		if d != nil && part.Left > 0 {
			part.LagSeconds = c.of(d).age(ctx, cmp.Or(c.Dead.Logs.Retries(&d.Config, g), g), s.Part, part.Floor).Seconds()
		}
		shown.Parts = append(shown.Parts, part)
	}
	return shown
}

// age returns the age of the first of g's messages after floor, or 0 if it is unknown. Reading it may load a block.
func (l *groupLog) age(ctx context.Context, g *group.Definition, part group.Part, floor geo.Offset) time.Duration {
	key := groupPart{g.Name, part}
	oldest, known := l.status.oldestOf(key)
	if !known || oldest.after != floor {
		ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		held, err := l.recentLookup(ctx)
		if err != nil {
			return 0
		}
		first, err := held.FirstMatching(ctx, g.Filter(), geo.Range{First: floor + 1, Last: math.MaxInt64})
		if err != nil || first == 0 {
			return 0
		}
		if oldest.time, err = held.OriginTime(ctx, first); err != nil {
			return 0
		}
		l.status.setOldest(key, oldestMessage{floor, oldest.time})
	}
	return max(time.Since(oldest.time), 0)
}
