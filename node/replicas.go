package node

import (
	"context"
	"fmt"

	"geomq/admin"
	"geomq/geo"
	"geomq/internal/replication"
)

// replicaNode adapts a Node for package replicas.
type replicaNode struct{ node *Node }

func (r replicaNode) Copies() (all []*replication.Copy) {
	for _, d := range r.node.workers.all() {
		all = append(all, d.copy)
	}
	return all
}

func (r replicaNode) CopyOf(id geo.CommitLog) *replication.Copy {
	if d := r.node.workers.of(id); d != nil {
		return d.copy
	}
	return nil
}

func (r replicaNode) Replica(stream string) (*replication.Copy, error) {
	log, err := r.node.ledger.Led(stream)
	if err != nil {
		return nil, err
	}
	if log.IsOrigin() {
		return nil, fmt.Errorf("%w: region %s is the origin of %s and holds no replica of it", admin.ErrBadRequest, r.node.cfg.Region, stream)
	}
	return r.CopyOf(log.ID), nil
}

func (r replicaNode) Holder(ctx context.Context, region geo.Region) (*admin.Client, error) {
	return r.node.peers.Holder(ctx, region)
}
