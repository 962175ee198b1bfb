package bench

import (
	"context"
	"errors"
	"fmt"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/tool/lab"
)

const (
	regionName geo.Region = "us-east"
	// witnessRegion is the region of the witness.
	witnessRegion geo.Region = "eu-west"
)

var errNoMaster = errors.New("the log has no master")

// haRegion is one region's brokers, a gateway and a client.
type haRegion struct {
	cfg        *HAConfig
	setup      setup
	deployment *lab.Deployment
	nodes      []*lab.Node // without the witness
	streams    []string    // one for each queue
	client     *haClient
}

// startRegion starts a region and waits until it accepts writes through its gateway.
func startRegion(ctx context.Context, cfg *HAConfig, s setup, flush configs.Flush) (*haRegion, error) {
	topology := lab.Topology{Regions: []geo.Region{regionName}, BrokersIn: map[geo.Region]int{regionName: s.brokers}}
	if s.elects {
		topology.Regions = append(topology.Regions, witnessRegion)
	}
	d, err := lab.NewDeployment(lab.Options{Topology: topology, Program: cfg.Program, Dir: cfg.Dir, Configure: func(c *configs.Config) {
		l := &c.Logs[0]
		l.Regions = []geo.Region{regionName}
		l.Flush = flush
		l.Queues = s.queues
		l.SlaveReads = s.elects // to inspect their copies
		if c.Region == regionName {
			l.Mode = s.mode
		}
	}})
	if err != nil {
		return nil, err
	}
	r := &haRegion{cfg: cfg, setup: s, deployment: d, nodes: d.Nodes[:s.brokers]}
	for _, id := range r.nodes[0].Config.Logs[0].CommitLogs(regionName) {
		r.streams = append(r.streams, id.Stream())
	}
	if err := r.start(ctx); err != nil {
		return nil, errors.Join(err, r.close())
	}
	return r, nil
}

func (r *haRegion) start(ctx context.Context) error {
	if err := r.deployment.Start(ctx); err != nil {
		return err
	}
	var backends []string
	for _, n := range r.nodes {
		backends = append(backends, "--backend", fmt.Sprintf("%s=nats://%s,admin=%s,name=%s", regionName, n.NATS, n.Admin, n.Name))
	}
	address, err := r.deployment.StartGateway(regionName, backends...)
	if err != nil {
		return err
	}
	if r.client, err = connect(ctx, address); err != nil {
		return err
	}
	return r.awaitSlaves(ctx)
}

// close kills all processes and removes their data.
func (r *haRegion) close() error {
	if r.client != nil {
		r.client.conn.Close()
	}
	return r.deployment.Close()
}
