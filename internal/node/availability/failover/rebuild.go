package failover

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// rebuild restores a region's logs from other regions.
type rebuild struct {
	ctrl  *Controller
	steps lifecycle.Steps
	api.RebuildRegionRequest
}

func (r *rebuild) run(ctx context.Context) (api.Outcome, error) {
	if ctrl := r.ctrl; ctrl.Restart.Requested() {
		return api.Outcome{}, fmt.Errorf("%w: node %s is about to restart", api.ErrNotReady, ctrl.Config.Node)
	}
	isNew, _ := r.ctrl.DataDir.Marker.New()
	if !isNew {
		return api.Outcome{}, fmt.Errorf("%w: the disks of %s are not empty, so it uses their data and fetches missing entries automatically. If the data cannot be trusted, --set-aside restarts it empty", api.ErrRefused, r.Region)
	}
	entries, err := r.refill(ctx)
	if err != nil {
		return api.Outcome{}, err
	}
	text := fmt.Sprintf("%s has fetched all logs from the other regions; it fails back automatically", r.Region)
	if r.DryRun {
		return api.Outcome{Entries: entries, Text: fmt.Sprintf("%s is already fetching its logs from other regions: without --dry-run this command waits until it has them", r.Region)}, nil
	}
	return api.Outcome{Entries: entries, Text: text}, r.ctrl.DataDir.Marker.MarkCaughtUp()
}

// refill waits until this region has caught up on each log. The count is an upper bound, because it includes holes.
func (r *rebuild) refill(ctx context.Context) (entries uint64, err error) {
	for _, log := range r.ctrl.Workers.Logs() {
		if log.ID.Control() {
			continue
		}
		now := r.refillProgress(ctx, log)
		entries += now.there
		name := "fetch " + log.ID.Stream()
		err := r.steps.Do(ctx, name, now.there, now.note, func(ctx context.Context, _ func(uint64)) error {
			for !now.done {
				if why := r.ctrl.removed(); why != "" { // no region replicates to it
					return fmt.Errorf("%w: %s", api.ErrRefused, why)
				}
				if !sys.Sleep(ctx, lifecycle.PollInterval) {
					return context.Cause(ctx)
				}
				now = r.refillProgress(ctx, log)
				r.steps.Report(api.Step{Name: name, State: api.StepRunning, Done: now.here, Total: now.there, Note: now.note})
			}
			return nil
		})
		if err != nil {
			return entries, err
		}
	}
	return entries, nil
}

// refillProgress is the progress of one log in a rebuild.
type refillProgress struct {
	here, there uint64 // last offset here, and in the most complete copy
	done        bool
	note        string
}

func (r *rebuild) refillProgress(ctx context.Context, log *logs.Log) (now refillProgress) {
	replies, silent := log.QueryAll(ctx, log.OtherRegions())
	for region, s := range replies {
		if s.Exists && uint64(s.Extent.Last) > now.there {
			now.there, now.note = uint64(s.Extent.Last), "from "+string(region)
		}
	}
	held, err := log.Lookup(ctx)
	if err == nil {
		if extent, err := held.Extent(ctx); err == nil {
			now.here = min(uint64(extent.Last), now.there)
		}
	}
	now.done = now.here == now.there
	switch {
	case log.IsOrigin():
		// No region may have it, or it may open without the unreachable ones.
		if now.done = log.Opened(); !now.done && now.there == 0 {
			now.note = r.ctrl.Workers.Problem(log.ID)
		}
	case len(replies) == 0:
		now.done, now.note = false, "waiting for a region that has it: no response from "+geo.Names(slices.Sorted(maps.Keys(silent)))
	}
	return now
}

// setAside drains the region and restarts its node with an empty data directory.
func (r *rebuild) setAside(ctx context.Context) (api.Outcome, error) {
	ctrl, region := r.ctrl, r.Region
	if err := r.mayBeginEmpty(ctx); err != nil {
		return api.Outcome{}, err
	}
	op := lifecycle.Operation{Kind: lifecycle.RegionRebuild, Region: region, AcceptLoss: r.AcceptLoss, Without: r.Without}
	entries, err := ctrl.vacate(ctx, r.steps, op, lifecycle.WithReason("its disks are set aside", r.Reason))
	if err != nil {
		return api.Outcome{}, err
	}
	out := api.Outcome{Entries: entries}
	name := "aside-" + time.Now().UTC().Format("20060102-150405")
	err = r.steps.Do(ctx, "set aside the data on its disks", 0, "kept in the data directory, as "+name, func(context.Context, func(uint64)) error {
		return checkpoint.PlanAside(ctrl.Config.Data, name)
	})
	switch {
	case err != nil:
		return api.Outcome{}, fmt.Errorf("%w; to fail back: geomq failback %s", err, region)
	case r.DryRun:
		out.Text = fmt.Sprintf("%s would restart empty, and fetch its logs from other regions", region)
		return out, nil
	}
	ctrl.Restart.Request()
	out.Text = fmt.Sprintf("%s restarts empty; its data is kept in the directory %s/%s on node %s until you remove it", region, ctrl.Config.Data, name, ctrl.Config.Node)
	return out, nil
}

// mayBeginEmpty returns an error if the region's data cannot be set aside.
func (r *rebuild) mayBeginEmpty(ctx context.Context) error {
	ctrl, region := r.ctrl, r.ctrl.Config.Region
	if !ctrl.Role.Alone() {
		return fmt.Errorf("%w: %s has several nodes, which would restore each other from the suspect disks: drain it (geomq region drain %s), stop all of them, start them with empty data directories, and follow the progress with geomq region rebuild %s", api.ErrRefused, region, region, region)
	}
	if err := ctrl.Disk.CheckSecondCopy(); err != nil {
		return err
	}
	return r.ctrl.checkReplicated(ctx, r.Without)
}
