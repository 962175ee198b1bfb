package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/lab"
	"geomq/internal/sys"
	"geomq/node"
)

const (
	originRegion  geo.Region  = "us-east"
	replicaRegion geo.Region  = "eu-west"
	logName       geo.LogName = "ORDERS"
)

// copied is the log that a round copies.
var copied = geo.CommitLog{Log: logName, Queue: geo.SoleQueue, Origin: originRegion}

// geomqSide is two single-node regions. Only the link from the second to the first goes through the proxy.
//
// The second region keeps its data directory between rounds and loses only its replica. With an empty disk its own logs
// would start a new epoch each time, and the rounds would measure skipping offsets.
type geomqSide struct {
	origin *runningNode
	proxy  *lab.Proxy
	gossip string
	data   string // the second region's data directory
	tune   func(*configs.Link)
}

func openGeomq(ctx context.Context, dir string) (*geomqSide, error) {
	s, nats := &geomqSide{data: dir + "-" + string(replicaRegion)}, ""
	err := sys.ReserveAddresses(&nats, &s.gossip)
	if err != nil {
		return nil, err
	}
	if s.proxy, err = lab.NewProxy(nats); err != nil {
		return nil, err
	}
	cfg := s.config(originRegion, dir)
	cfg.Listen.NATS, cfg.Listen.Gossip = nats, s.gossip
	cfg.Broker.OpenWait = 0 // the other region has not started and has no data
	cfg.FillDefaults()
	if s.origin, err = startNode(ctx, &cfg); err != nil {
		return nil, errors.Join(err, s.proxy.Close())
	}
	return s, nil
}

// config returns a node configuration with default settings.
func (s *geomqSide) config(region geo.Region, data string) configs.Config {
	cfg := configs.Defaults()
	cfg.Region, cfg.Regions, cfg.Data = region, []geo.Region{originRegion, replicaRegion}, data
	cfg.Listen = configs.Listen{NATS: "127.0.0.1:0", Cluster: "127.0.0.1:0", Gossip: "127.0.0.1:0", Admin: "127.0.0.1:0"}
	cfg.Gossip.Join = []string{s.gossip}
	cfg.Logs = []configs.Log{{Name: logName, Topics: []geo.Topic{topics}}}
	return cfg
}

func (s *geomqSide) name() string                { return Geomq }
func (s *geomqSide) producers() (string, string) { return s.origin.node.NATS(), copied.Stream() }

// attach starts the second region. Timing starts at its first connection to the origin's region.
func (s *geomqSide) attach(ctx context.Context, _ string, roundTrip time.Duration) (replica, error) {
	path := s.proxy.Open(roundTrip)
	cfg := s.config(replicaRegion, s.data)
	cfg.Link.Via = map[geo.Region]string{originRegion: s.proxy.Addr()}
	if s.tune != nil {
		s.tune(&cfg.Link)
	}
	cfg.FillDefaults()
	n, err := startNode(ctx, &cfg)
	if err != nil {
		return nil, err
	}
	late := time.NewTimer(stallTimeout)
	defer late.Stop()
	select {
	case <-path.Used():
		return &geomqReplica{runningNode: n, path: path, data: s.data}, nil
	case err = <-n.ended:
		n.ended <- err // for close
	case <-late.C:
		err = fmt.Errorf("%w: no link after %s", ErrStuck, stallTimeout)
	case <-ctx.Done():
		err = ctx.Err()
	}
	return nil, errors.Join(err, n.close())
}

func (s *geomqSide) close() error { return errors.Join(s.origin.close(), s.proxy.Close()) }

type geomqReplica struct {
	*runningNode
	path *lab.Path
	data string
}

func (r *geomqReplica) began() time.Time { return r.path.Began() }
func (r *geomqReplica) wire() uint64     { return r.path.Bytes() }
func (r *geomqReplica) clients() string  { return r.node.NATS() }

// settle waits for the seals, which follow a burst.
func (r *geomqReplica) settle(ctx context.Context, last uint64) error {
	sealed := func(l admin.Link) bool { return l.Log == logName && l.Seals >= last/geo.BlockSize }
	for began := time.Now(); !slices.ContainsFunc(r.node.Links(), sealed); {
		if time.Since(began) > stallTimeout {
			return fmt.Errorf("%w: %s is missing seals after %s", ErrStuck, copied, stallTimeout)
		}
		if !sys.Sleep(ctx, 10*pollInterval) {
			return ctx.Err()
		}
	}
	return nil
}

func (r *geomqReplica) close() error {
	if err := r.runningNode.close(); err != nil {
		return err
	}
	return broker.Discard(r.data, copied)
}

// runningNode is a node in this process.
type runningNode struct {
	node  *node.Node
	stop  context.CancelFunc
	ended chan error // capacity 1
}

// startNode starts a node and waits until it is ready.
func startNode(ctx context.Context, cfg *configs.Config) (*runningNode, error) {
	n, err := node.New(cfg, node.Options{Version: "bench"})
	if err != nil {
		return nil, err
	}
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	r := &runningNode{node: n, stop: stop, ended: make(chan error, 1)}
	go func() { r.ended <- n.Run(running) }()
	select {
	case <-n.Ready():
		return r, nil
	case err := <-r.ended:
		stop()
		return nil, fmt.Errorf("region %s: %w", cfg.Region, err)
	case <-ctx.Done():
		return nil, errors.Join(ctx.Err(), r.close())
	}
}

// close stops the node and waits for it. It must be called only once.
func (r *runningNode) close() error {
	r.stop()
	return <-r.ended
}
