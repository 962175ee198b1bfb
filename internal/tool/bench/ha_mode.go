package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/configs"
	"geomq/internal/tool/lab"
)

// setup describes the region for one mode.
type setup struct {
	mode    configs.Mode
	brokers int
	// queues is the number of queues, or 0 for an unpartitioned log.
	queues int
	// waits means that a failed broker's queues do not fail over.
	waits bool
	// elects means that brokers have separate stores and elect a master with a witness.
	elects bool
	// master names the node that accepts a queue's writes.
	master func(ctx context.Context, r *haRegion, stream string) (node string, err error)
}

var setups = []setup{
	{mode: configs.ModeSingle, brokers: 1, waits: true, master: soleBroker},
	{mode: configs.ModeMultiMaster, brokers: 3, queues: 3, waits: true, master: streamLeader},
	{mode: configs.ModeSync, brokers: 3, master: streamLeader},
	{mode: configs.ModeAsync, brokers: 2, elects: true, master: readyNode},
}

// HAModes returns the supported modes in measurement order.
func HAModes() []configs.Mode {
	var modes []configs.Mode
	for _, s := range setups {
		modes = append(modes, s.mode)
	}
	return modes
}

func soleBroker(_ context.Context, r *haRegion, _ string) (string, error) {
	return r.nodes[0].Name, nil
}

// streamLeader returns the leader of a queue in a cluster.
func streamLeader(ctx context.Context, r *haRegion, stream string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second) // a request that reaches a stopped broker gets no reply
	defer cancel()
	s, err := r.client.js.Stream(ctx, stream)
	if err != nil {
		return "", err
	}
	if cluster := s.CachedInfo().Cluster; cluster != nil && cluster.Leader != "" {
		return cluster.Leader, nil
	}
	return "", errNoMaster
}

// readyNode returns the elected master. Slaves report that they are not ready.
func readyNode(ctx context.Context, r *haRegion, _ string) (string, error) {
	why := []error{errNoMaster}
	for _, n := range r.nodes {
		err := n.Ready(ctx)
		if err == nil {
			return n.Name, nil
		}
		why = append(why, err)
	}
	return "", errors.Join(why...)
}

// masters returns the master of each queue.
func (r *haRegion) masters(ctx context.Context) (masters map[string]*lab.Node, err error) {
	err = lab.Within(ctx, "the log's masters", func(ctx context.Context) error {
		masters = map[string]*lab.Node{}
		for _, stream := range r.streams {
			name, err := r.setup.master(ctx, r, stream)
			if err != nil {
				return err
			}
			at := slices.IndexFunc(r.nodes, func(n *lab.Node) bool { return n.Name == name })
			if at < 0 {
				return fmt.Errorf("%s is led by %q, which is not a broker of the region", stream, name)
			}
			masters[stream] = r.nodes[at]
		}
		return nil
	})
	return masters, err
}
