package bench

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"geomq/internal/lab"
	"geomq/internal/sys"
)

const (
	// samples is the number of status and metrics requests.
	samples = 5
	// idlePeriod is how long idle cost is measured. It covers all periodic work of a node.
	idlePeriod = 6 * time.Second
)

// Grow measures every Size. On error it also returns the completed points. The error is ErrConfig, ErrStuck, ctx's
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
	d, err := writeConfigs(cfg, size)
	defer func() { err = errors.Join(err, d.close()) }()
	if err != nil {
		return p, err
	}
	if p.Start, err = d.start(ctx, d.nodes...); err != nil {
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
	last := d.nodes[len(d.nodes)-1]
	last.Kill()
	if p.Restart, err = d.start(ctx, last); err != nil {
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
	for _, n := range d.nodes {
		u, err := usageOf(ctx, n)
		if err != nil {
			return err
		}
		p.Memory = max(p.Memory, u.memory)
	}
	if p.Status, err = medianLatency(func() error {
		return lab.Until(ctx, lab.Timeout, d.status) // retries count toward the latency
	}); err != nil {
		return err
	}
	p.Metrics, err = medianLatency(func() error {
		_, err := usageOf(ctx, d.nodes[0])
		return err
	})
	return err
}

// status returns an error unless geomq status succeeds.
func (d *growDeployment) status(ctx context.Context) error {
	out, err := exec.CommandContext(ctx, d.cfg.Program, "status", "--admin", d.nodes[0].Admin).CombinedOutput()
	if err != nil {
		verdict, _, _ := strings.Cut(string(out), "\nREGION ") // a line for each link follows
		d.cfg.logf("%s: retrying geomq status (%v)", d.size, err)
		return fmt.Errorf("geomq status: %w:\n%s", err, verdict)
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

// cpuSeconds returns the total CPU time of all nodes. It reads /proc on Linux. Elsewhere it uses the metrics, which
// adds the cost of scraping.
func (d *growDeployment) cpuSeconds(ctx context.Context) (seconds float64, err error) {
	for _, n := range d.nodes {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.Cmd.Process.Pid))
		if fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:])); len(fields) > 12 {
			user, _ := strconv.ParseFloat(fields[11], 64) // in hundredths
			system, _ := strconv.ParseFloat(fields[12], 64)
			seconds += (user + system) / 100
			continue
		}
		u, err := usageOf(ctx, n)
		if err != nil {
			return 0, err
		}
		seconds += u.cpuSeconds
	}
	return seconds, nil
}

// usage is a node's CPU time in seconds and memory in bytes.
type usage struct {
	cpuSeconds float64
	memory     uint64
}

// usageOf reads a node's usage from its metrics.
func usageOf(ctx context.Context, n *lab.Node) (u usage, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.Admin+"/metrics", nil)
	if err != nil {
		return u, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return u, err
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		name, value, _ := strings.Cut(lines.Text(), " ")
		number, _ := strconv.ParseFloat(value, 64) // comment lines do not parse
		switch name {
		case "process_cpu_seconds_total":
			u.cpuSeconds = number
		case "process_resident_memory_bytes":
			u.memory = uint64(number)
		}
	}
	return u, lines.Err()
}
