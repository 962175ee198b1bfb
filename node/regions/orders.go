package regions

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/geo/vote"
	"geomq/node/logs"
	"geomq/node/steps"
)

// voteLimit is how long an order waits for a majority.
const voteLimit = 15 * time.Second

// errOvertaken says that something else was decided while an order was under way.
var errOvertaken = errors.New("something else has been decided meanwhile")

// Orders are a person's orders about regions. It implements that part of admin.Operator.
type Orders struct{ keeper *Keeper }

// RebuildRegion implements admin.Operator.
func (o *Orders) RebuildRegion(ctx context.Context, order admin.RebuildRegionOrder, report admin.Report) (admin.Outcome, error) {
	r := &rebuild{o, steps.New(report, order.DryRun), order}
	return r.run(ctx)
}

// have has a person's decision about a region taken. One that nobody decides in time
// is given up, and refused.
func (o *Orders) have(ctx context.Context, region geo.Region, by *vote.Override, decide func(now states.Standing) (states.Standing, error)) (states.Standing, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, voteLimit, fmt.Errorf("%w: too few voters have answered within %v", admin.ErrNotReady, voteLimit))
	defer cancel()
	return o.keeper.deciders[region].want(ctx, &wish{decide: decide, override: by})
}

// may tells whether this node can have something decided about regions. One whose
// region was taken out can't: no vote of it counts.
func (o *Orders) may(ctx context.Context) error {
	if why := o.keeper.removed(); why != "" {
		return fmt.Errorf("%w: %s", admin.ErrRefused, why)
	}
	if own := o.keeper.Decisions.Of(o.keeper.Config.Region); own.Impairment != "" {
		next := "move its work to another region with geomq failover --from " + string(own.Region)
		if own.State.Away() {
			next = fmt.Sprintf("its work has already moved to %s", own.StandIn)
		}
		return fmt.Errorf("%w: %s cannot carry out this operation until it is repaired (%s); %s", admin.ErrRefused, own.Region, own.Impairment, next)
	}
	return o.keeper.speaks(ctx)
}

// check refuses regions that are no part of the deployment.
func (o *Orders) check(named ...geo.Region) error {
	for _, region := range named {
		if all := o.keeper.Config.Regions; !slices.Contains(all, region) {
			return admin.NoRegion(region, all)
		}
	}
	return nil
}

// awaitSigns waits until it is known of these regions whether they answer: a node that has
// just begun can't tell yet.
func (o *Orders) awaitSigns(ctx context.Context, report admin.Report, of ...geo.Region) error {
	unsure := func() (some []geo.Region) {
		o.keeper.judge.ask(func(m *states.Machine) { some = m.Unsure() })
		return slices.DeleteFunc(some, func(v geo.Region) bool { return !slices.Contains(of, v) })
	}
	first := unsure()
	if len(first) == 0 {
		return nil
	}
	note := "no sign of life yet since node " + o.keeper.Config.Node + " began"
	return steps.New(report, false).Do(ctx, "see whether "+geo.Names(first)+" answers", 0, note, func(ctx context.Context, _ func(uint64)) error {
		return steps.Until(ctx, func() bool { return len(unsure()) == 0 })
	})
}

// written are the region's logs that producers write, whichever of its brokers leads them.
func (o *Orders) written() (all []*logs.Log) {
	for _, log := range o.keeper.Logs() {
		if log.IsOrigin() && !log.ID.Control() && !o.keeper.Former(log) {
			all = append(all, log)
		}
	}
	return all
}

// takes tells whether a log takes entries from producers. Of one that another broker leads its
// stream says so.
func takes(ctx context.Context, log *logs.Log) (bool, error) {
	now := log.Now()
	if log.Leads.Load() || now.Away != "" {
		return now.Open && now.Fenced == "" && now.Away == "", nil
	}
	held, err := log.Lookup(ctx)
	if err != nil {
		return false, err
	}
	fenced, err := held.Fenced(ctx)
	return !fenced, err
}

// takesTurn tells whether others wait for this node to begin anew. It doesn't while it
// carries an order out, which suits the last one only: the region that gave the order.
func (o *Orders) takesTurn() bool {
	k := o.keeper
	known, next := k.Places.Now()
	return !known[k.Config.Region].Gone && known.Latest().By != k.Config.Region && !reflect.DeepEqual(next, k.Config)
}

// othersHave says what would be lost with the region's disks, or nothing. That others get
// the end of its own logs a drain makes sure of.
func (o *Orders) othersHave(ctx context.Context, without []geo.Region) error {
	k, region := o.keeper, o.keeper.Config.Region
	for id, sum := range k.Counted() {
		if open := sum.Entries - sum.Republished; open > 0 {
			return fmt.Errorf("%w: the ledger of %s has %d entries of %s that are in no log: publish them again first (geomq ledger republish --log %s --region %s)", admin.ErrRefused, region, open, id, id, region)
		}
	}
	for _, d := range k.Logs() {
		held, err := d.Lookup(ctx)
		if err != nil {
			continue // it can't be read here anyway
		}
		extent, err := held.Extent(ctx)
		if err != nil {
			continue
		}
		others := slices.DeleteFunc(d.OtherRegions(), func(r geo.Region) bool { return slices.Contains(without, r) })
		if d.IsOrigin() {
			if len(others) == 0 && extent.Entries > 0 {
				return fmt.Errorf("%w: no other region would have %s", admin.ErrRefused, d.ID)
			}
			continue
		}
		told, silent := d.AskAll(ctx, others)
		most := geo.Offset(0)
		for _, s := range told {
			most = max(most, s.Extent.Last)
		}
		if most < extent.Last {
			return fmt.Errorf("%w: no other region that answers has offsets %d…%d of %s; no answer from %s", admin.ErrRefused, most+1, extent.Last, d.ID, geo.Names(slices.Sorted(maps.Keys(silent))))
		}
	}
	return nil
}
