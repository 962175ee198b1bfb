package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/lab"
	"geomq/internal/sys"
)

const (
	lossLog    geo.LogName = "ORDERS"
	lossTopics geo.Topic   = "orders.>"
)

// lossDeployment has a node and a gateway in each region.
type lossDeployment struct {
	cfg      *LossConfig
	dir      string
	nodes    []*lab.Node // in the order of Config.Regions
	gateways []*lab.Process
	clients  []string // addresses of gateways
}

// startDeployment waits until every region accepts writes.
func startDeployment(ctx context.Context, cfg *LossConfig) (w *lossDeployment, err error) {
	w = &lossDeployment{cfg: cfg}
	if w.dir, err = os.MkdirTemp(cfg.Dir, "geomq-region-loss-"); err != nil {
		return w, err
	}
	if err = w.writeConfigs(); err != nil {
		return w, err
	}
	for _, n := range w.nodes {
		if err = n.Launch(cfg.Program); err != nil {
			return w, err
		}
	}
	for _, n := range w.nodes {
		if err = n.AwaitReady(ctx); err != nil {
			return w, err
		}
	}
	return w, w.openGateways()
}

// writeConfigs writes default configurations, apart from names and addresses.
func (w *lossDeployment) writeConfigs() error {
	gossip := make([]string, len(w.cfg.Regions)) // every node joins all others, so that a restarted one finds them
	for i := range gossip {
		if err := sys.ReserveAddresses(&gossip[i]); err != nil {
			return err
		}
	}
	for i, region := range w.cfg.Regions {
		c := configs.Defaults()
		c.Region, c.Regions, c.Data = region, w.cfg.Regions, filepath.Join(w.dir, string(region))
		if err := sys.ReserveAddresses(&c.Listen.NATS, &c.Listen.Cluster, &c.Listen.Admin); err != nil {
			return err
		}
		c.Listen.Gossip, c.Gossip.Join = gossip[i], gossip
		c.Logs = []configs.Log{{Name: lossLog, Topics: []geo.Topic{lossTopics}}}
		c.FillDefaults()
		n, err := lab.NewNode(w.dir, &c)
		if err != nil {
			return err
		}
		w.nodes = append(w.nodes, n)
	}
	return nil
}

func (w *lossDeployment) openGateways() error {
	for _, region := range w.cfg.Regions {
		var clients, admin string
		if err := sys.ReserveAddresses(&clients, &admin); err != nil {
			return err
		}
		args := []string{"gateway", "--region", string(region), "--listen", clients, "--admin", admin}
		for _, n := range w.nodes {
			args = append(args, "--join", n.Admin)
		}
		g, err := lab.Start(w.cfg.Program, args...)
		if err != nil {
			return err
		}
		w.gateways, w.clients = append(w.gateways, g), append(w.clients, clients)
	}
	return nil
}

// command runs geomq against a surviving node.
func (w *lossDeployment) command(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, w.cfg.Program, args...)
	cmd.Env = append(os.Environ(), "GEOMQ_ADMIN="+w.nodes[1].Admin)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("geomq %s: %w:\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// decided returns the first region's state as known to the second.
func (w *lossDeployment) decided(ctx context.Context) (s states.Decision, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, w.nodes[1].Admin+"/api/v1/regions", nil)
	if err != nil {
		return s, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return s, err
	}
	defer response.Body.Close()
	var result struct {
		Regions []struct{ Standing states.Decision }
	}
	if err := json.NewDecoder(response.Body).Decode(&result); err != nil {
		return s, err
	}
	for _, r := range result.Regions {
		if r.Standing.Region == w.cfg.Regions[0] {
			return r.Standing, nil
		}
	}
	return s, fmt.Errorf("%s is not listed", w.cfg.Regions[0])
}

// close kills all processes and removes their data.
func (w *lossDeployment) close() error {
	for _, n := range w.nodes {
		if n.Process != nil {
			n.Kill()
		}
	}
	for _, g := range w.gateways {
		g.Kill()
	}
	if w.dir == "" {
		return nil
	}
	return os.RemoveAll(w.dir)
}
