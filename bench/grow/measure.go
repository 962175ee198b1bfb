package grow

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

	"geomq/bench/children"
	"geomq/geo/sleep"
)

const (
	// looks is how often a deployment is asked for its status and its metrics.
	looks = 5
	// calm is for how long nothing happens while it is seen what that costs: so long that all
	// periodic work of a node comes by.
	calm = 6 * time.Second
)

// Measure measures every Size. The error is ErrConfig, ErrStuck, ctx's, or the system's;
// points that were complete by then are returned with it.
func Measure(ctx context.Context, cfg Config) ([]Point, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	var points []Point
	for _, size := range cfg.Sizes {
		p, err := measure(ctx, &cfg, size)
		if err != nil {
			return points, fmt.Errorf("%s: %w", size, err)
		}
		points = append(points, p)
	}
	return points, nil
}

// String is as in "2 regions, 100 logs, 0 groups".
func (s Size) String() string {
	return fmt.Sprintf("%d regions, %d logs, %d groups", s.Regions, s.Logs, s.Groups)
}

func measure(ctx context.Context, cfg *Config, size Size) (p Point, err error) {
	p.Size = size
	d, err := lay(cfg, size)
	defer func() { err = errors.Join(err, d.close()) }()
	if err != nil {
		return p, err
	}
	if p.Start, err = d.start(ctx, d.nodes...); err != nil {
		return p, err
	}
	if seconds, err := d.processor(ctx); err == nil { // which hardly depends on what else the machine does
		cfg.say("%s: all was well %s after the start, with %.1f s of processor time", size, p.Start.Round(time.Millisecond), seconds)
	}
	if p.Create, err = d.create(ctx); err != nil {
		return p, err
	}
	if err = d.look(ctx, &p); err != nil {
		return p, err
	}
	last := d.nodes[len(d.nodes)-1]
	last.Kill()
	if p.Restart, err = d.start(ctx, last); err != nil {
		return p, err
	}
	cfg.say("%s: and again %s after a node that was killed was started", size, p.Restart.Round(time.Millisecond))
	return p, nil
}

// look measures a deployment that has nothing to do.
func (d *deployment) look(ctx context.Context, p *Point) error {
	before, err := d.processor(ctx)
	if err != nil {
		return err
	}
	began := time.Now()
	if !sleep.For(ctx, calm) {
		return ctx.Err()
	}
	after, err := d.processor(ctx)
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
	if p.Status, err = median(func() error {
		return children.Until(ctx, children.Patience, d.status) // who is told to ask again does, and waits the longer
	}); err != nil {
		return err
	}
	p.Metrics, err = median(func() error {
		_, err := usageOf(ctx, d.nodes[0])
		return err
	})
	return err
}

// status fails unless geomq status finds nothing amiss.
func (d *deployment) status(ctx context.Context) error {
	out, err := exec.CommandContext(ctx, d.cfg.Program, "status", "--admin", d.nodes[0].Admin).CombinedOutput()
	if err != nil {
		verdict, _, _ := strings.Cut(string(out), "\nREGION ") // a line for each link follows
		d.cfg.say("%s: geomq status has to be asked again (%v)", d.size, err)
		return fmt.Errorf("geomq status: %w:\n%s", err, verdict)
	}
	return nil
}

// median is that of how long work takes.
func median(work func() error) (time.Duration, error) {
	var took [looks]time.Duration
	for i := range took {
		began := time.Now()
		if err := work(); err != nil {
			return 0, err
		}
		took[i] = time.Since(began)
	}
	slices.Sort(took[:])
	return took[looks/2], nil
}

// processor is how many seconds of it all nodes have taken. Linux tells; elsewhere their metrics do, whose own
// cost counts then.
func (d *deployment) processor(ctx context.Context) (seconds float64, err error) {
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
		seconds += u.processor
	}
	return seconds, nil
}

// usage is what a node takes of the machine: processor time in seconds, and memory in bytes.
type usage struct {
	processor float64
	memory    uint64
}

// usageOf reads it off the node's page of metrics.
func usageOf(ctx context.Context, n *children.Node) (u usage, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.Admin+"/metrics", nil)
	if err != nil {
		return u, err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return u, err
	}
	defer answer.Body.Close()
	lines := bufio.NewScanner(answer.Body)
	for lines.Scan() {
		name, value, _ := strings.Cut(lines.Text(), " ")
		number, _ := strconv.ParseFloat(value, 64) // the page has comments, too
		switch name {
		case "process_cpu_seconds_total":
			u.processor = number
		case "process_resident_memory_bytes":
			u.memory = uint64(number)
		}
	}
	return u, lines.Err()
}
