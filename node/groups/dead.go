package groups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/node/groups/deadletters"
	"geomq/node/logs"
)

// bury publishes what the group's members have given up as dead letters. Until one is
// acknowledged its entry counts as open, so that no region takes it for done.
func (w *work) bury(ctx context.Context, g *group.Definition, state *consumer) error {
	if len(state.acked.GivenUp) == 0 && len(state.unfit) == 0 {
		return nil
	}
	k := w.keeper
	dead := k.Dead.Log(w.ID.Log)
	if dead == nil {
		return fmt.Errorf("%d entries were given up, and %s has no log %s%s for them: geomq group create with the same settings says why", len(state.acked.GivenUp), k.Config.Region, w.ID.Log, deadletters.Suffix)
	}
	var left []geo.Offset // the consumer's file says so a little later
	still := unfit{}
	for _, o := range state.acked.GivenUp {
		if state.unfit.rests(o) != nil {
			left, still[o] = append(left, o), state.unfit[o]
			continue
		}
		err := w.buryOne(ctx, g, dead, o)
		if errors.Is(err, admin.ErrRefused) { // the others need not wait for it
			left, still[o] = append(left, o), refusal{err, time.Now()}
			continue
		}
		if err == nil {
			err = w.held.AckGivenUp(ctx, g.Name, o)
		}
		if err != nil {
			return fmt.Errorf("make a dead letter of offset %d: %w", o, err)
		}
	}
	if count := len(state.acked.GivenUp) - len(left); count > 0 {
		w.Logger.Warn("a consumer group gave entries up: see geomq group dead-letters ls", "group", g.Name, "entries", count)
	}
	state.acked.GivenUp, state.unfit = left, still
	w.showUnburied(g.Name, state.unfit.text(g.Name, w.ID))
	return nil
}

// unfitPause parts two tries to make a dead letter of an entry that was refused as one.
const unfitPause = time.Minute

// unfit are entries that were given up and refused as dead letters. They count as open.
type unfit map[geo.Offset]refusal

type refusal struct {
	why error
	at  time.Time
}

// rests tells why nothing is tried with an entry now, nil if it may be.
func (u unfit) rests(o geo.Offset) error {
	if r := u[o]; time.Since(r.at) < unfitPause {
		return r.why
	}
	return nil
}

// text says to a person what there is, or nothing.
func (u unfit) text(group string, log geo.CommitLog) string {
	if len(u) == 0 {
		return ""
	}
	offsets := slices.Sorted(maps.Keys(u))
	return fmt.Sprintf("group %s gave up %d entries that can't become dead letters, stay here and count as open; the first is offset %d: %v. Work on it by hand, then delete it: geomq log delete %s %d",
		group, len(offsets), offsets[0], u[offsets[0]].why, log, offsets[0])
}

// showUnburied keeps the text of a group for the admin API.
func (d *served) showUnburied(group, text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.unburied[group] = text; text == "" {
		delete(d.unburied, group)
	}
}

func (w *work) buryOne(ctx context.Context, g *group.Definition, dead *logs.Log, o geo.Offset) error {
	for e, err := range logs.Entries(ctx, w.held, geo.Range{First: o, Last: o}) {
		if err != nil {
			return err
		}
		return w.keeper.Dead.Bury(ctx, dead, g.Name, fmt.Sprintf("%s/%d", w.ID, o), e, [2]string{deadletters.HeaderDeliveries, strconv.Itoa(g.MaxDeliver)})
	}
	return nil // retention has taken it meanwhile
}

// DeadLetters implements admin.GroupKeeper.
func (o Orders) DeadLetters(ctx context.Context, name string, limit int) ([]admin.DeadLetter, error) {
	all, err := o.Dead.List(ctx, name, limit)
	if err == nil && len(all) == 0 { // else it may be a producer's name: see deadletters.Keeper.Lapse
		_, err = o.named(name)
	}
	return all, err
}

// RepublishDead implements admin.GroupKeeper.
func (o Orders) RepublishDead(ctx context.Context, order admin.RepublishDeadOrder, report admin.Report) (admin.Outcome, error) {
	if err := o.Lead.Elsewhere(); err != nil {
		return admin.Outcome{}, err
	}
	return o.Dead.Republish(ctx, order, report)
}
