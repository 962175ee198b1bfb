package failover

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"geomq/geo"
	"geomq/geo/saved"
	"geomq/geo/states"
	"geomq/internal/sys"
)

// A copy that was restored from a backup has the regions of the original, but only some of them exist. Those may be no
// majority, so work would wait for the others forever. The restore lists the absent voters in the data directory, and the
// node does what an operator would do with geomq failover --stopped.

const absentReason = "regions were not restored into this copy"

// takeOverAbsent takes over the work of absent regions until ctx is cancelled. It returns at once unless the node is a copy.
func (c *Controller) takeOverAbsent(ctx context.Context) {
	task := sys.Task{Name: "take over the regions that were not restored into this copy"}
	defer task.Report(ctx, nil)
	for sys.Tick(ctx, observeInterval) {
		// The file is read each time, because restoring another region into the copy changes it.
		text, err := os.ReadFile(filepath.Join(c.Config.Data, saved.AbsentVoters))
		if errors.Is(err, fs.ErrNotExist) {
			return
		}
		if err == nil {
			err = c.takeOverFrom(ctx, c.unreachableVoters(strings.Fields(string(text))))
		}
		task.Report(ctx, err)
	}
}

// unreachableVoters returns the voters among names that do not respond. An absent region may have been started by other means.
func (c *Controller) unreachableVoters(names []string) (voters []geo.Region) {
	c.evaluator.query(func(m *states.Machine) { voters = slices.Concat(m.Unseen(), m.Silent()) })
	return slices.DeleteFunc(voters, func(v geo.Region) bool { return !slices.Contains(names, string(v)) })
}

// takeOverFrom moves the work that absent regions are responsible for to this region. That includes its own work, if the
// backup was made while it was drained or down.
func (c *Controller) takeOverFrom(ctx context.Context, absent []geo.Region) error {
	if c.checkVoter(ctx) != nil {
		return nil // the control log is not open yet
	}
	override, err := overrule(len(c.sites()), absent, true, absentReason)
	if err != nil {
		return err
	}
	self := c.Config.Region
	for _, region := range c.regions() {
		before := c.Decisions.Of(region)
		next := states.Decision{Region: region, State: states.Down, StandIn: self, Stopped: override != nil, Reason: "it was not restored into this copy"}
		switch {
		case !slices.Contains(absent, before.StandIn):
			continue
		case region == self:
			next = states.Decision{Region: self, State: states.Up, StandIn: self, Reason: "its failover region was not restored into this copy"}
		case !slices.Contains(absent, region) || c.Decisions.Of(self).StandIn != self:
			continue // another restored region is responsible
		}
		_, err := c.propose(ctx, region, override, func(now states.Decision) (states.Decision, error) {
			if now.Term != before.Term {
				return now, errSuperseded
			}
			return next, nil
		})
		if err != nil && !errors.Is(err, errSuperseded) {
			return err
		}
	}
	return nil
}
