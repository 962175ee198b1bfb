package failover

import (
	"fmt"
	"math"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

// whyUnusable returns why a region cannot take over the drained region's work now, or "". It is asked before and
// throughout a drain.
func (d *drain) whyUnusable(region geo.Region) string {
	if slices.Contains(d.failed, region) { // even if it is back, because the drain has not waited for its replicas
		return fmt.Sprintf("%s failed during the drain", region)
	}
	var serves bool
	d.ctrl.evaluator.query(func(m *states.Machine) { serves = m.Serves(region) })
	if !serves {
		return d.ctrl.Decisions.Of(region).String()
	}
	return d.ctrl.Availability.Regression(region)
}

// target returns the first usable region in the failover order, according to local state. If there is none, it returns
// the reasons.
//
// Gateways do not pass over a region that refuses one log for a region that lacks others. Groups must end up where their
// members do, so a drain does not either.
func (d *drain) target() (target geo.Region, reasons []string) {
	cfg := d.ctrl.Settings.Current()
	maxMissing := math.MaxInt
	for _, candidate := range cfg.Placement().FailoverOrder(d.req.Region, cfg.Regions) {
		if candidate.MissingLogs > maxMissing {
			return "", append(reasons, fmt.Sprintf("%s stores fewer of its logs", candidate.Region))
		}
		why := d.whyUnusable(candidate.Region)
		if why == "" {
			return candidate.Region, nil
		}
		reasons = append(reasons, why)
		if why == d.ctrl.Availability.Regression(candidate.Region) {
			maxMissing = candidate.MissingLogs
		}
	}
	return "", reasons
}

// noTarget returns the error for a drain without a usable region.
func (d *drain) noTarget(reasons []string) error {
	err := fmt.Errorf("%w: no other region is serving, so none could take over from %s", api.ErrRefused, d.req.Region)
	for _, why := range reasons {
		err = fmt.Errorf("%w; %s", err, why)
	}
	return err
}

// checkTargets returns an error if a running drain cannot complete with the regions that are left.
func (d *drain) checkTargets() error {
	switch target, reasons := d.target(); {
	case target != "":
		d.hadTarget = time.Now()
	case !d.awaitsOtherDrain() && !d.awaitsRefusingRegion():
		return d.noTarget(reasons)
	}
	if len(d.failed) == 0 {
		return nil
	}
	if d.discardsDisks {
		return fmt.Errorf("%w: %s failed during the drain, and may lack entries: wait for it, or add --without %[2]s", api.ErrRefused, d.failed[0])
	}
	hasFailed := func(r geo.Region) bool { return slices.Contains(d.failed, r) }
	isUsable := func(r geo.Region) bool { return d.whyUnusable(r) == "" }
	for _, log := range d.ctrl.writtenLogs() {
		if slices.ContainsFunc(log.Regions(), hasFailed) && !slices.ContainsFunc(d.awaited(log), isUsable) {
			return fmt.Errorf("%w: %s failed during the drain, and no other region can take over %s", api.ErrRefused, geo.Names(d.failed), log.ID)
		}
	}
	return nil
}

// awaitsRefusingRegion reports whether the next region has refused a log for less than failover.down_after. The clients that
// the drain has moved there can cause that for a moment.
func (d *drain) awaitsRefusingRegion() bool {
	next := d.ctrl.Successor(d.req.Region)
	return d.ctrl.Availability.Regression(next) != "" && time.Since(d.hadTarget) < d.ctrl.Config.Failover.DownAfter
}

// awaitsOtherDrain reports whether another region is being drained at the same time and is about to yield, or has just
// done so.
func (d *drain) awaitsOtherDrain() bool {
	var next geo.Region
	var err error
	d.ctrl.evaluator.query(func(m *states.Machine) { next, err = m.DrainTarget() })
	return err == nil && (next == "" || d.whyUnusable(next) == "")
}

// noteFailures adds the regions that are impaired, or have been unreachable for failover.down_after, to d.failed. It does
// not wait for a vote, because there is none with a manual takeover, or about a drained region.
func (d *drain) noteFailures() {
	for _, region := range d.ctrl.regions() {
		if !d.awaits(region) {
			continue
		}
		d.ctrl.evaluator.query(func(m *states.Machine) {
			if m.Impairment(region) != "" || m.Silence(region) >= d.ctrl.Config.Failover.DownAfter {
				d.failed = append(d.failed, region)
			}
		})
	}
}

// awaits reports whether a region must catch up before the handover.
func (d *drain) awaits(region geo.Region) bool {
	return region != d.req.Region && !slices.Contains(d.req.Without, region) && !slices.Contains(d.failed, region)
}

// awaited returns the regions that must have all entries of a log before the handover.
func (d *drain) awaited(log *logs.Log) []geo.Region {
	return slices.DeleteFunc(log.OtherRegions(), func(r geo.Region) bool { return !d.awaits(r) })
}
