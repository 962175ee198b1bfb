package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/lab"
	"geomq/internal/sys"
)

const (
	regionName geo.Region  = "us-east"
	haLog      geo.LogName = "ORDERS"
	haTopics   geo.Topic   = "orders.>"
	// witnessRegion is the region of the witness.
	witnessRegion geo.Region = "eu-west"
)

const witnessName = "eu-west-1"

var errNoMaster = errors.New("the log has no master")

// haRegion is one region's brokers, a gateway and a client.
type haRegion struct {
	cfg     *HAConfig
	setup   setup
	dir     string
	nodes   []*lab.Node
	witness *lab.Node // only where a master is elected
	streams []string  // one for each queue
	gateway *lab.Process
	client  *haClient
}

// startRegion starts a region and waits until it accepts writes through its gateway.
func startRegion(ctx context.Context, cfg *HAConfig, s setup, flush configs.Flush) (r *haRegion, err error) {
	r = &haRegion{cfg: cfg, setup: s}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.close())
			r = nil
		}
	}()
	if r.dir, err = os.MkdirTemp(cfg.Dir, "geomq-bench-ha-"); err != nil {
		return r, err
	}
	if err = r.writeConfigs(flush); err != nil {
		return r, err
	}
	for _, n := range r.all() {
		if err = n.Launch(r.cfg.Program); err != nil {
			return r, err
		}
	}
	if !s.elects { // slaves are never ready
		for _, n := range r.nodes {
			if err = n.AwaitReady(ctx); err != nil {
				return r, err
			}
		}
	}
	address, err := r.openGateway()
	if err != nil {
		return r, err
	}
	if r.client, err = connect(ctx, address); err != nil {
		return r, err
	}
	return r, r.awaitSlaves(ctx)
}

// all returns all `geomq server` processes.
func (r *haRegion) all() []*lab.Node {
	if r.witness == nil {
		return r.nodes
	}
	return append(slices.Clone(r.nodes), r.witness)
}

// writeConfigs writes default configurations, apart from names, addresses and the mode.
func (r *haRegion) writeConfigs(flush configs.Flush) error {
	addresses := make([]configs.Listen, r.setup.brokers)
	var names, routes []string
	for i := range addresses {
		l := &addresses[i]
		if err := sys.ReserveAddresses(&l.NATS, &l.Cluster, &l.Gossip, &l.Admin); err != nil {
			return err
		}
		names, routes = append(names, fmt.Sprintf("%s-%d", regionName, i+1)), append(routes, l.Cluster)
	}
	write := func(region geo.Region, name string, listen configs.Listen) (*lab.Node, error) {
		c := configs.Defaults()
		c.Region, c.Node, c.Listen = region, name, listen
		c.Data = filepath.Join(r.dir, c.Node)
		c.Gossip.Join = []string{addresses[0].Gossip}
		c.Logs = []configs.Log{{Name: haLog, Topics: []geo.Topic{haTopics}, Flush: flush}}
		r.setup.fill(&c, names, routes)
		c.FillDefaults()
		if r.streams == nil {
			for _, id := range c.Logs[0].CommitLogs(regionName) {
				r.streams = append(r.streams, id.Stream())
			}
		}
		return lab.NewNode(r.dir, &c)
	}
	for i, listen := range addresses {
		n, err := write(regionName, names[i], listen)
		if err != nil {
			return err
		}
		r.nodes = append(r.nodes, n)
	}
	if !r.setup.elects {
		return nil
	}
	var l configs.Listen
	err := sys.ReserveAddresses(&l.NATS, &l.Cluster, &l.Gossip, &l.Admin)
	if err == nil {
		r.witness, err = write(witnessRegion, witnessName, l)
	}
	return err
}

func (r *haRegion) openGateway() (address string, err error) {
	var admin string
	if err := sys.ReserveAddresses(&address, &admin); err != nil {
		return "", err
	}
	args := []string{"gateway", "--region", string(regionName), "--listen", address, "--admin", admin}
	for _, n := range r.nodes {
		args = append(args, "--backend", fmt.Sprintf("%s=nats://%s,admin=%s,name=%s", regionName, n.NATS, n.Admin, n.Name))
	}
	r.gateway, err = lab.Start(r.cfg.Program, args...)
	return address, err
}

// close kills all processes and removes their data.
func (r *haRegion) close() error {
	if r.client != nil {
		r.client.conn.Close()
	}
	for _, n := range r.all() {
		if n.Process != nil {
			n.Kill()
		}
	}
	if r.gateway != nil {
		r.gateway.Kill()
	}
	if r.dir == "" {
		return nil
	}
	return os.RemoveAll(r.dir)
}
