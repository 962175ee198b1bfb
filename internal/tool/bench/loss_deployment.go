package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"geomq/geo/states"
	"geomq/internal/tool/lab"
)

// lossDeployment has a node and a gateway in each region.
type lossDeployment struct {
	cfg *LossConfig
	*lab.Deployment
	clients []string // addresses of gateways
}

// start waits until every region accepts writes, and starts the gateways.
func (d *lossDeployment) start(ctx context.Context) error {
	if err := d.Start(ctx); err != nil {
		return err
	}
	var join []string
	for _, n := range d.Nodes {
		join = append(join, "--join", n.Admin)
	}
	for _, region := range d.cfg.Regions {
		address, err := d.StartGateway(region, join...)
		if err != nil {
			return err
		}
		d.clients = append(d.clients, address)
	}
	return nil
}

// command runs geomq against a surviving node.
func (d *lossDeployment) command(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, d.cfg.Program, args...)
	cmd.Env = append(os.Environ(), "GEOMQ_ADMIN="+d.Nodes[1].Admin)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("geomq %s: %w:\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// decided returns the first region's state as known to the second.
func (d *lossDeployment) decided(ctx context.Context) (s states.Decision, err error) {
	body, err := d.Nodes[1].Get(ctx, "/api/v1/regions")
	if err != nil {
		return s, err
	}
	var result struct {
		Regions []struct{ Standing states.Decision }
	}
	if err := json.Unmarshal(body, &result); err != nil {
		return s, err
	}
	for _, r := range result.Regions {
		if r.Standing.Region == d.cfg.Regions[0] {
			return r.Standing, nil
		}
	}
	return s, fmt.Errorf("%s is not listed", d.cfg.Regions[0])
}
