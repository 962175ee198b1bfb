package groups

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/logs"
)

// Troubles returns the groups that are stuck on this node, have lost messages to retention in this
// region, or wait here while their members are in a region that has not failed back yet.
func (k *Coordinator) Troubles() (all []admin.Problem) {
	add := func(log, text string) {
		all = append(all, admin.Problem{Kind: admin.TroubleGroup, Grave: true, Region: k.Config.Region, Log: log, Text: text})
	}
	for _, d := range k.Workers.Logs() {
		for _, text := range k.of(d).stuckGroups() {
			add(d.ID.Stream(), text)
		}
	}
	table, _ := k.Regions.States()
	definitions, _ := k.Positions.Definitions()
	for _, g := range definitions {
		if g.Deleted {
			continue
		}
		for _, s := range k.shares(g.Name) {
			if lost := unacceptedLoss(g, s); lost > 0 && s.Turn.Region == k.Config.Region {
				log, _, _ := strings.Cut(string(s.Part), "/")
				add(log, lossText(g.Name, s.Part, lost))
			}
			if text := awaitingFailback(k.Config.Region, s, table); text != "" && g.Scope == group.Once {
				all = append(all, admin.Problem{Kind: admin.ProblemRegion, Region: k.Config.Region, Log: string(s.Part), Text: text})
			}
		}
	}
	return all
}

// shares returns the parts of a group's work, except those of removed regions. Their positions are kept in case the
// region is added again, but no region updates them.
func (k *Coordinator) shares(name string) []Share {
	removed := func(r geo.Region) bool { return r != "" && !slices.Contains(k.Config.Regions, r) }
	return slices.DeleteFunc(k.Positions.Shares(name), func(s Share) bool {
		stream, region, _ := strings.Cut(string(s.Part), "/")
		id, err := geo.ParseCommitLog(stream)
		return err == nil && removed(id.Origin) || removed(geo.Region(region))
	})
}

// awaitingFailback explains why a part assigned to self is stalled until a failback, or returns "".
func awaitingFailback(self geo.Region, s Share, table states.Table) string {
	serves := func(r geo.Region) bool { return table.Of(r).StandIn == r }
	back := slices.IndexFunc(s.Members, func(r geo.Region) bool { return table.Of(r).State == states.Returning })
	if s.Turn.Region != self || s.Left == 0 || back < 0 || slices.ContainsFunc(s.Members, serves) {
		return ""
	}
	home := s.Members[back]
	return fmt.Sprintf("group %s is stalled on %s: it is assigned to %s, but its members are in %s; it fails back when %s has caught up and been healthy for a while, or now with: geomq failback %s",
		s.Group, s.Part, self, home, home, home)
}

// Groups implements admin.GroupService.
func (k *Coordinator) Groups(context.Context) ([]admin.Group, error) {
	definitions, _ := k.Positions.Definitions()
	var all []admin.Group
	for _, g := range definitions {
		if !g.Deleted {
			all = append(all, k.describe(g))
		}
	}
	return all, nil
}

func (k *Coordinator) describe(g *group.Definition) admin.Group {
	shown := admin.Group{
		Name: g.Name, Topic: geo.Topic(g.Filter().String()), Scope: g.Scope, Ordered: g.Ordered, AckWaitSeconds: g.AckWait.Seconds(), MaxDeliver: g.MaxDeliver, MaxAckPending: g.MaxAckPending,
		Parts: []admin.GroupPart{},
	}
	if !g.Managed() {
		shown.CreatedOn = g.Client.Stream
	}
	for _, wait := range g.Backoff {
		shown.BackoffSeconds = append(shown.BackoffSeconds, wait.Seconds())
	}
	on := map[string]*logs.Log{}
	for _, d := range k.Workers.Logs() {
		on[d.ID.Stream()] = d
	}
	table, _ := k.Regions.States()
	silent := k.Regions.Silent()
	absent := func(r geo.Region) bool { return slices.Contains(silent, r) || !slices.Contains(k.Config.Regions, r) }
	for _, s := range k.shares(g.Name) {
		log, own, _ := strings.Cut(string(s.Part), "/")
		part := admin.GroupPart{
			Log: log, Region: s.Turn.Region, Turn: s.Turn.Number, Floor: s.Done.Floor(), Above: s.Done.Above(), Left: s.Left, Repeats: s.Repeats, Twice: s.Twice,
			Members: slices.DeleteFunc(append([]geo.Region{}, s.Members...), absent), Expired: unacceptedLoss(g, s), LeftUnknown: s.Unknown, Stuck: s.Stuck,
		}
		switch worker := s.Turn.Region; {
		case slices.Contains(silent, worker) || table.Of(worker).State == states.Down || table.Of(worker).Impairment != "":
			part.LeftUnknown = fmt.Sprintf("%s is unavailable", worker)
		case !s.Current || s.Life < g.Start(s.Part).Life:
			part.LeftUnknown = fmt.Sprintf("%s has not reported it yet", worker)
		}
		if d := on[log]; d != nil && (own == "" || own == string(k.Config.Region)) {
			k.of(d).annotate(g.Name, &part)
		}
		if d := on[log]; d != nil && k.Dead.Made.Retries(&d.Config, g) != nil && part.Left+part.Expired == 0 && part.Stuck == "" {
			continue // no retries are waiting
		}
		shown.Parts = append(shown.Parts, part)
	}
	return shown
}

// setProblem stores a group's reconciliation error for the admin API. An empty text clears it.
func (d *groupLog) setProblem(group, text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.problems[group] = text; text == "" {
		delete(d.problems, group)
	}
}

// setStuck stores why a group is blocked and which of its dead letters were refused. It reports whether either was set
// before.
func (d *groupLog) setStuck(group, stuck, refused string) (was bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	was = d.stuck[group] != "" || d.refusedLetters[group] != ""
	if d.stuck[group] = stuck; stuck == "" {
		delete(d.stuck, group)
	}
	if d.refusedLetters[group] = refused; refused == "" {
		delete(d.refusedLetters, group)
	}
	return was
}

func (d *groupLog) stuckGroups() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(maps.Values(d.stuck))
}

// clearReports drops the reports of a node that no longer leads the log and cannot update them.
func (d *groupLog) clearReports() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.problems)
	clear(d.stuck)
	clear(d.refusedLetters)
	clear(d.waits)
}

// setCreated stores whether a group has a consumer.
func (d *groupLog) setCreated(group string, made bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.created[group] = made; !made {
		delete(d.created, group)
	}
}

// isCreated reports whether the group is known to have a consumer.
func (d *groupLog) isCreated(group string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.created[group]
}

// setWaitsFor stores the log that a group must finish first. An empty name clears it.
func (d *groupLog) setWaitsFor(group, first string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.waits[group] = first; first == "" {
		delete(d.waits, group)
	}
}

// annotate adds this node's status of the group to part.
func (d *groupLog) annotate(group string, part *admin.GroupPart) {
	d.mu.Lock()
	defer d.mu.Unlock()
	part.Problem, part.Again, part.WaitsFor = d.problems[group], d.redelivered[group], d.waits[group]
	part.Stuck = cmp.Or(part.Stuck, d.stuck[group], d.refusedLetters[group])
}

// addRedelivered counts processed offsets that are delivered again.
func (d *groupLog) addRedelivered(group string, offsets uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.redelivered[group] += offsets
}
