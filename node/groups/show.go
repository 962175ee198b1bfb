package groups

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/node/groups/positions"
	"geomq/node/logs"
)

// Still are groups that wait in this region for members, while they have some in one that
// is returning and has not got its work back.
func (k *Keeper) Still() (all []admin.Trouble) {
	table, _ := k.Regions.Standings()
	definitions, _ := k.Positions.Definitions()
	for _, g := range definitions {
		if g.Deleted || g.Scope != group.Once {
			continue
		}
		for _, s := range k.Positions.Shares(g.Name) {
			if text := standsStill(k.Config.Region, s, table); text != "" {
				all = append(all, admin.Trouble{Kind: admin.TroubleRegion, Region: k.Config.Region, Log: string(s.Part), Text: text})
			}
		}
	}
	return all
}

// standsStill says why nobody works on a part whose turn is self's; nothing where somebody may.
func standsStill(self geo.Region, s positions.Share, table states.Table) string {
	serves := func(r geo.Region) bool { return table.Of(r).StandIn == r }
	back := slices.IndexFunc(s.Members, func(r geo.Region) bool { return table.Of(r).State == states.Returning })
	if s.Turn.Region != self || s.Left == 0 || back < 0 || slices.ContainsFunc(s.Members, serves) {
		return ""
	}
	home := s.Members[back]
	return fmt.Sprintf("group %s stands still on %s: its work is in %s, its members are in %s; they get it when %s has caught up and been well for a while, or now: geomq failback %s",
		s.Group, s.Part, self, home, home, home)
}

// Groups implements admin.GroupKeeper.
func (k *Keeper) Groups(context.Context) ([]admin.Group, error) {
	definitions, _ := k.Positions.Definitions()
	var all []admin.Group
	for _, g := range definitions {
		if !g.Deleted {
			all = append(all, k.describe(g))
		}
	}
	return all, nil
}

func (k *Keeper) describe(g *group.Definition) admin.Group {
	shown := admin.Group{
		Name: g.Name, Topic: g.Topic, Scope: g.Scope, Ordered: g.Ordered, AckWaitSeconds: g.AckWait.Seconds(), MaxDeliver: g.MaxDeliver, MaxAckPending: g.MaxAckPending,
		Parts: []admin.GroupPart{},
	}
	for _, wait := range g.Backoff {
		shown.BackoffSeconds = append(shown.BackoffSeconds, wait.Seconds())
	}
	on := map[string]*logs.Log{}
	for _, d := range k.Logs() {
		on[d.ID.Stream()] = d
	}
	for _, s := range k.Positions.Shares(g.Name) {
		log, own, _ := strings.Cut(string(s.Part), "/")
		part := admin.GroupPart{
			Log: log, Region: s.Turn.Region, Turn: s.Turn.Number, Floor: s.Done.Floor(), Above: s.Done.Above(), Left: s.Left, Repeats: s.Repeats, Twice: s.Twice,
			Members: append([]geo.Region{}, s.Members...),
		}
		if d := on[log]; d != nil && (own == "" || own == string(k.Config.Region)) {
			k.of(d).tell(g.Name, &part)
		}
		shown.Parts = append(shown.Parts, part)
	}
	return shown
}

// showProblem keeps why a group can't be looked after for the admin API; nothing
// where it can.
func (d *served) showProblem(group, text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.problems[group] = text; text == "" {
		delete(d.problems, group)
	}
}

// showMade keeps whether a group has a consumer for who waits for it.
func (d *served) showMade(group string, made bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.made[group] = made; !made {
		delete(d.made, group)
	}
}

// isMade tells whether this node knows that a group has a consumer.
func (d *served) isMade(group string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.made[group]
}

// showWaits keeps which log a group has to finish before it goes on with this one, or nothing.
func (d *served) showWaits(group, first string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.waits[group] = first; first == "" {
		delete(d.waits, group)
	}
}

// tell adds what this node knows of a group's work on the log besides.
func (d *served) tell(group string, part *admin.GroupPart) {
	d.mu.Lock()
	defer d.mu.Unlock()
	part.Problem, part.Again, part.WaitsFor = d.problems[group], d.again[group], d.waits[group]
}

// addAgain counts offsets that are given out again although they were done.
func (d *served) addAgain(group string, offsets uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.again[group] += offsets
}
