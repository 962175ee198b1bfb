package node

import (
	"context"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/replication/controllog"
	"geomq/internal/node/service"
	"geomq/internal/node/service/lifecycle"
)

// dispatcher passes the records of one region's control log to the metadata and the components.
type dispatcher struct {
	region     geo.Region
	shared     *service.Shared
	metadata   *metadata
	components *components
}

// run follows the control log until ctx is cancelled.
func (d dispatcher) run(ctx context.Context) {
	follower := &controllog.Follower{
		Region: d.region, Store: d.shared.Store, Recent: d.metadata.recent, Workers: d.shared.Workers,
		Log:     d.shared.Log.With("log", geo.ControlLog(d.region).Stream()),
		HasRead: d.hasRead, OnRead: d.onRead, OnRelease: d.onRelease, OnReplayed: d.onReplayed,
	}
	follower.Run(ctx)
}

func (d dispatcher) hasRead(at geo.Offset) {
	d.components.failover.HasRead(d.region, at)
	d.components.groups.Tombstones.HasRead(d.region, at)
	if d.region == d.shared.Config.Region {
		d.shared.ControlRead.Store(uint64(at))
	}
}

func (d dispatcher) onReplayed() {
	if d.region == d.shared.Config.Region {
		d.components.replicas.Tuning.NoteReplayed()
	}
}

func (d dispatcher) onRead(ctx context.Context, r control.Record) (isEvent bool) {
	if !d.components.groups.Tombstones.Read(d.region, r) {
		return false
	}
	d.components.definitions.Observe(d.region, r)
	switch r.Kind {
	case control.Vote, control.RegionJoined, control.RegionMembership:
		d.components.failover.Read(d.region, r)
		return false
	case control.ReplicaKept:
		d.metadata.formerOrigins.Read(d.region, r)
		d.components.retired.Wake()
		return false
	case control.PurgeRequested, control.PurgeApplied:
		if err := d.metadata.pendingPurges.Read(d.region, r); err != nil {
			d.shared.Log.Error("skipping an invalid record of a purge", "from", d.region, "error", err)
		}
		return false
	case control.PurgeRecorded:
		d.components.eraser.Read(r)
		return false
	case control.LogDeleted:
		d.components.eraser.Read(r)
	case control.StreamDeclared:
		if err := d.metadata.declarations.Read(r); err != nil {
			d.shared.Log.Error("skipping an invalid declaration of a stream", "from", d.region, "error", err)
		}
		return false
	case control.CopyWindow:
		if err := d.components.groups.CopyWindows.Read(d.region, r); err != nil {
			d.shared.Log.Error("skipping an invalid record of a dedupe_window", "from", d.region, "error", err)
		}
		return false
	case control.ReplicaEnds:
		return false
	case control.LogRepublished:
		d.components.losses.Read(r)
		return false
	case control.DiskRoom:
		d.components.retention.Read(r)
		return false
	case control.RetentionHeld:
		d.components.retention.Read(r)
	case control.SequenceSegment:
		d.metadata.sequences.Read(r)
		return false
	case control.OffsetsCommitted:
		d.components.commits.Read(r)
		return false
	case control.LogConfirmation, control.LogAdmitted:
		d.components.confirmations.Read(r)
	case control.LogEpoch, control.ClientStreamsLost, control.LogDamaged, control.FileRepaired, control.LossAccepted:
		d.components.losses.Read(r)
	case control.RegionState:
		d.components.failover.Read(d.region, r)
	case control.LogQueues:
		return d.components.queues.Apply(ctx, d.region, r)
	}
	return true
}

func (d dispatcher) onRelease(r control.Record) {
	switch {
	case r.Kind == control.GroupAdopted:
		d.components.groups.NoteAdopted(r)
	case r.Kind == control.LogDeleted:
		d.components.groups.NotePurge(r)
	case r.Kind == control.AlertSent:
		d.components.alerts.Apply(r)
	case r.Kind == control.BucketDefined:
		d.components.buckets.Apply(r)
	case r.Kind == control.ClientStreams:
		d.components.clientStreams.Apply(r)
	case (r.Kind == control.LinkPaused || r.Kind == control.LinkSet) && d.region == d.shared.Config.Region:
		d.components.replicas.Tuning.Apply(r)
	case r.Kind == control.NodeStarted && d.region == d.shared.Config.Region:
		d.components.replicas.Tuning.NoteStart(r)
	}
}

// controlLogs implements groups.ControlLogs.
type controlLogs struct {
	controllog.Copies
	*controllog.Writer
	definitions *lifecycle.DefinitionCopier
}

func newControlLogs(n *Node) controlLogs {
	return controlLogs{Copies: controllog.Copies{Shared: &n.shared}, Writer: n.components.control, definitions: n.components.definitions}
}

func (c controlLogs) Forget(expired func(control.Record) bool) {
	c.Writer.Forget(expired)
	c.definitions.Forget(expired)
}
