package node

import (
	"context"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/feature/controllog"
	"geomq/internal/service/logs"
)

// newFollower creates a reader that dispatches a region's control log to the components.
func newFollower(n *Node, region geo.Region) *controllog.Follower {
	tombstones := n.groups.Tombstones
	return &controllog.Follower{
		Region: region, Store: n.shared.Store, Recent: n.recent, Log: n.log.With("log", geo.ControlLog(region).Stream()), Workers: &n.workers,
		HasRead: func(at geo.Offset) {
			n.failover.HasRead(region, at)
			tombstones.HasRead(region, at)
		},
		OnRead: func(ctx context.Context, r control.Record) (isEvent bool) {
			if !tombstones.Read(region, r) {
				return false
			}
			n.definitions.Observe(region, r)
			switch r.Kind {
			case control.Vote, control.RegionJoined, control.RegionMembership:
				n.failover.Read(region, r)
				return false
			case control.ReplicaKept:
				n.formerOrigins.Read(region, r)
				n.retired.Wake()
				return false
			case control.PurgeRequested, control.PurgeApplied:
				if err := n.pendingPurges.Read(region, r); err != nil {
					n.log.Error("skipping an invalid record of a purge", "from", region, "error", err)
				}
				return false
			case control.StreamDeclared:
				if err := n.declarations.Read(r); err != nil {
					n.log.Error("skipping an invalid declaration of a stream", "from", region, "error", err)
				}
				return false
			case control.SequenceSegment:
				n.sequences.Read(r)
				return false
			case control.OffsetsCommitted:
				n.commits.Read(r)
				return false
			case control.NodeStarted:
				n.sequences.Read(r)
			case control.LogConfirmation, control.LogAdmitted:
				n.confirmations.Read(r)
			case control.RegionState:
				n.failover.Read(region, r)
			case control.LogQueues:
				return n.queues.Apply(ctx, region, r)
			}
			return true
		},
		OnRelease: func(r control.Record) {
			switch {
			case r.Kind == control.GroupAdopted:
				n.groups.NoteAdopted(r)
			case r.Kind == control.LogDeleted:
				n.groups.NotePurge(r)
			case r.Kind == control.AlertSent:
				n.alerts.Apply(r)
			case r.Kind == control.BucketDefined:
				n.buckets.Apply(r)
			case r.Kind == control.ClientStreams:
				n.clientStreams.Apply(r)
			case (r.Kind == control.LinkPaused || r.Kind == control.LinkSet) && region == n.cfg.Region:
				n.replicas.Tuning.Apply(r)
			case r.Kind == control.NodeStarted && region == n.cfg.Region:
				n.replicas.Tuning.NoteStart(r)
			}
		},
	}
}

// isTransient reports whether a record is one of those that churn produces without limit, and that no component needs:
// it is about a former log of a bucket, a completed purge, or dead letters that were retried, republished or dropped.
func isTransient(n *Node, r control.Record) bool {
	if n.pendingPurges.Obsolete(r) {
		return true
	}
	id, err := geo.ParseCommitLog(r.Log)
	if err != nil {
		return false
	}
	_, holdsDeadLetters := id.Log.CutDeadLetter()
	deletesEntries := logs.RemovalOf(r) == logs.Deleted // groups need the records of purges
	return (holdsDeadLetters && deletesEntries) || n.bucketDefs.Obsolete(id)
}

// controlLogs implements groups.ControlLogs.
type controlLogs struct {
	controllog.Copies
	*controllog.Writer
	node *Node
}

func newControlLogs(n *Node) controlLogs {
	return controlLogs{Copies: controllog.Copies{Shared: &n.shared}, Writer: n.control, node: n}
}

func (c controlLogs) Forget(expired func(control.Record) bool) {
	c.Writer.Forget(expired)
	c.node.definitions.Forget(expired)
}
