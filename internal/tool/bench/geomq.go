package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node"
	"geomq/internal/sys"
	"geomq/internal/tool/dev"
	"geomq/internal/tool/lab"
)

const (
	originRegion  geo.Region  = "us-east"
	replicaRegion geo.Region  = "eu-west"
	logName       geo.LogName = lab.Log
)

// copied is the log that a round copies.
var copied = geo.CommitLog{Log: logName, Queue: geo.SoleQueue, Origin: originRegion}

// geomqSide is two single-node regions. Only the link from the second to the first goes through the proxy.
//
// The second region keeps its data directory between rounds and loses only its replica. With an empty disk its own logs
// would start a new epoch each time, and the rounds would measure skipping offsets.
type geomqSide struct {
	origin  *runningNode
	proxy   *lab.Proxy
	replica *configs.Config
	tune    func(*configs.Link)
}

func openGeomq(ctx context.Context, dir string) (*geomqSide, error) {
	cfgs, err := lab.Topology{Regions: []geo.Region{originRegion, replicaRegion}}.Configs(dir)
	if err != nil {
		return nil, err
	}
	for _, c := range cfgs {
		c.Logs[0].Topics = []geo.Topic{topics}
		c.FillDefaults()
	}
	origin, s := cfgs[0], &geomqSide{replica: cfgs[1]}
	if s.proxy, err = lab.NewProxy(origin.Listen.NATS); err != nil {
		return nil, err
	}
	origin.Broker.OpenWait = 0 // the other region has not started and has no data
	if s.origin, err = startNode(ctx, origin); err != nil {
		return nil, errors.Join(err, s.proxy.Close())
	}
	return s, nil
}

func (s *geomqSide) name() string                { return Geomq }
func (s *geomqSide) producers() (string, string) { return s.origin.node.NATS(), copied.Stream() }

// attach starts the second region. Timing starts at its first connection to the origin's region.
func (s *geomqSide) attach(ctx context.Context, _ string, roundTrip time.Duration) (replica, error) {
	path := s.proxy.Open(roundTrip)
	cfg := *s.replica
	cfg.Link.Via = map[geo.Region]string{originRegion: s.proxy.Addr()}
	if s.tune != nil {
		s.tune(&cfg.Link)
	}
	n, err := startNode(ctx, &cfg)
	if err != nil {
		return nil, err
	}
	late := time.NewTimer(stallTimeout)
	defer late.Stop()
	select {
	case <-path.Used():
		return &geomqReplica{runningNode: n, path: path, data: cfg.Data}, nil
	case <-n.Done(): // Stop returns the cause
	case <-late.C:
		err = fmt.Errorf("%w: no link after %s", ErrStuck, stallTimeout)
	case <-ctx.Done():
		err = ctx.Err()
	}
	return nil, errors.Join(err, n.Stop())
}

func (s *geomqSide) close() error { return errors.Join(s.origin.Stop(), s.proxy.Close()) }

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
	sealed := func(l api.Link) bool { return l.Log == logName && l.Seals >= last/geo.BlockSize }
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
	if err := r.Stop(); err != nil {
		return err
	}
	return broker.Discard(r.data, copied)
}

// runningNode is a node in this process.
type runningNode struct {
	*dev.Runner
	node *node.Node
}

// startNode starts a node and waits until it is ready.
func startNode(ctx context.Context, cfg *configs.Config) (*runningNode, error) {
	r := dev.Start(context.WithoutCancel(ctx), cfg, node.Options{Version: "bench"})
	n, err := r.AwaitReady(ctx)
	if err != nil {
		return nil, fmt.Errorf("region %s: %w", cfg.Region, cmp.Or(r.Stop(), err))
	}
	return &runningNode{r, n}, nil
}
