package bench

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"geomq/internal/sys"
	"geomq/internal/tool/lab"
)

const (
	// samples is the number of status and metrics requests.
	samples = 5
	// idlePeriod is how long idle cost is measured. It covers all periodic work of a node.
	idlePeriod = 6 * time.Second
)

// Grow measures every size. On error it also returns the completed points. The error is ErrConfig, ErrStuck, ctx's
// or a system error.
func Grow(ctx context.Context, cfg GrowConfig) ([]GrowPoint, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	var points []GrowPoint
	for _, size := range cfg.Sizes {
		p, err := measureSize(ctx, &cfg, size)
		if err != nil {
			return points, fmt.Errorf("%s: %w", size, err)
		}
		points = append(points, p)
	}
	return points, nil
}

// String formats s like "2 regions, 100 logs, 0 groups".
func (s GrowSize) String() string {
	return fmt.Sprintf("%d regions, %d logs, %d groups", s.Regions, s.Logs, s.Groups)
}

func measureSize(ctx context.Context, cfg *GrowConfig, size GrowSize) (p GrowPoint, err error) {
	p.GrowSize = size
	d, err := newGrowDeployment(cfg, size)
	if err != nil {
		return p, err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	if p.Start, err = d.start(ctx); err != nil {
		return p, err
	}
	if seconds, err := d.cpuSeconds(ctx); err == nil { // CPU time is barely affected by other load
		cfg.logf("%s: healthy %s after the start, using %.1f s of CPU time", size, p.Start.Round(time.Millisecond), seconds)
	}
	if p.Create, err = d.create(ctx); err != nil {
		return p, err
	}
	if err = d.measureIdle(ctx, &p); err != nil {
		return p, err
	}
	d.Nodes[len(d.Nodes)-1].Kill()
	if p.Restart, err = d.start(ctx); err != nil {
		return p, err
	}
	cfg.logf("%s: healthy again %s after restarting a killed node", size, p.Restart.Round(time.Millisecond))
	return p, nil
}

// measureIdle measures an idle deployment.
func (d *growDeployment) measureIdle(ctx context.Context, p *GrowPoint) error {
	before, err := d.cpuSeconds(ctx)
	if err != nil {
		return err
	}
	began := time.Now()
	if !sys.Sleep(ctx, idlePeriod) {
		return ctx.Err()
	}
	after, err := d.cpuSeconds(ctx)
	if err != nil {
		return err
	}
	p.Idle = (after - before) / time.Since(began).Seconds()
	for _, n := range d.Nodes {
		u, err := n.Usage(ctx)
		if err != nil {
			return err
		}
		p.Memory = max(p.Memory, u.Memory)
	}
	if p.Status, err = medianLatency(func() error {
		return lab.Until(ctx, lab.Timeout, d.status) // retries count toward the latency
	}); err != nil {
		return err
	}
	p.Metrics, err = medianLatency(func() error {
		_, err := d.Nodes[0].Get(ctx, "/metrics")
		return err
	})
	return err
}

// status returns an error unless geomq status succeeds.
func (d *growDeployment) status(ctx context.Context) error {
	out, err := exec.CommandContext(ctx, d.cfg.Program, "status", "--admin", d.Nodes[0].Admin).CombinedOutput()
	if err != nil {
		summary, _, _ := strings.Cut(string(out), "\nREGION ") // a line for each link follows
		d.cfg.logf("%s: retrying geomq status (%v)", d.size, err)
		return fmt.Errorf("geomq status: %w:\n%s", err, summary)
	}
	return nil
}

// medianLatency returns the median duration of work.
func medianLatency(work func() error) (time.Duration, error) {
	var took [samples]time.Duration
	for i := range took {
		began := time.Now()
		if err := work(); err != nil {
			return 0, err
		}
		took[i] = time.Since(began)
	}
	slices.Sort(took[:])
	return took[samples/2], nil
}

// cpuSeconds returns the total CPU time of all nodes.
func (d *growDeployment) cpuSeconds(ctx context.Context) (seconds float64, err error) {
	for _, n := range d.Nodes {
		u, err := n.Usage(ctx)
		if err != nil {
			return 0, err
		}
		seconds += u.CPU.Seconds()
	}
	return seconds, nil
}
