package cluster

import (
	"context"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
	"geomq/internal/sys"
)

// With flush async, the server does not sync its Raft logs, although they record more than messages. A group that grows from one
// copy begins with a snapshot that has a single member. If the entries that add the others are lost, that member elects itself
// beside their leader. If the meta group loses the entry that creates a stream, the server deletes the stream as an orphan.

// syncMemberships syncs a Raft log soon after its members have changed, and the meta group's after every change.
func (m *monitor) syncMemberships(ctx context.Context) {
	var synced map[server.RaftNode]uint64
	for sys.Tick(ctx, 2*ReportInterval) {
		nodes, _ := private.RaftNodes(m.api.Server()) // without them, the server's periodic sync applies
		current := make(map[server.RaftNode]uint64, len(nodes))
		for _, node := range nodes {
			version := uint64(node.ClusterSize())
			if node.Group() == datadir.MetaGroup {
				version, _, _ = node.Progress()
			}
			if version != synced[node] && ctx.Err() == nil {
				m.api.Syncer.SyncRaftLog(m.api.Data, node.Group())
			}
			current[node] = version
		}
		synced = current
	}
}
