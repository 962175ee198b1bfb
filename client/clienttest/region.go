package clienttest

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"geomq/configs"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/node"
	"geomq/internal/tool/dev"
	"geomq/internal/tool/lab"
)

// region is one node, across restarts.
type region struct {
	cfg    *configs.Config
	logger *slog.Logger
	admin  *apiclient.Client

	mu     sync.Mutex  // guards runner
	runner *dev.Runner // nil while the region is stopped
}

// configure creates the configuration of each region.
func (d *Deployment) configure(cfg Config) (err error) {
	if d.reserved, err = (lab.Topology{Regions: cfg.Regions}).Configs(d.dir); err != nil {
		return err
	}
	for _, c := range d.reserved {
		if len(cfg.Logs) > 0 {
			c.Logs = slices.Clone(cfg.Logs)
		}
		c.Failover.DownAfter, c.Failover.HomeAfter = 2*time.Second, time.Second
		c.Disk.StopReplicas, c.Disk.FenceOrigins = 2, 1 // percent; development machines often have nearly full disks
		c.FillDefaults()
		if problems := c.Validate(); len(problems) > 0 {
			return problems
		}
		adminClient, err := apiclient.NewClient(c.Listen.Admin)
		if err != nil {
			return err
		}
		d.regions = append(d.regions, &region{cfg: c, logger: cfg.Logger, admin: adminClient})
	}
	return nil
}

// start is a no-op if the region is running.
func (r *region) start() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.runner == nil {
		r.runner = dev.Start(context.Background(), r.cfg, node.Options{Version: "clienttest", Log: r.logger})
	}
}

// stop is a no-op if the region is stopped.
func (r *region) stop() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	runner := r.runner
	r.runner = nil
	if runner == nil {
		return nil
	}
	return runner.Stop()
}

// running reports whether the region should be running, and the error if it has exited unexpectedly.
func (r *region) running() (bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.runner == nil {
		return false, nil
	}
	select {
	case <-r.runner.Done():
		return true, r.runner.Stop()
	default:
		return true, nil
	}
}

func (r *region) ready(ctx context.Context) error { return r.admin.Ready(ctx) }

// joined returns nil if the region is ready, all its links are streaming and it sees all regions as up. No region can
// be declared down before that.
func (r *region) joined(ctx context.Context) error {
	if err := r.ready(ctx); err != nil {
		return err
	}
	status, err := r.admin.Status(ctx, api.ScopeLocal)
	for _, l := range status.Links {
		if l.State != api.LinkStreaming {
			return fmt.Errorf("the link of %s to %s is %s", l.Stream, r.cfg.Region, l.State)
		}
	}
	for _, other := range status.Regions {
		if other.Standing.State != states.Up {
			return fmt.Errorf("%s reports that %s", r.cfg.Region, other.Standing)
		}
	}
	return err
}

func (r *region) hasGroup(ctx context.Context, name string) error {
	groups, err := r.admin.Groups(ctx)
	if err == nil && !slices.ContainsFunc(groups, func(g api.Group) bool { return g.Name == name }) {
		err = fmt.Errorf("%s does not have the group yet", r.cfg.Region)
	}
	return err
}
