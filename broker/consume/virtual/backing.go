package virtual

import (
	"context"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/geo"
	"geomq/geo/group"
)

// partInfo returns a group's counts on one part.
func (r *partReader) partInfo(ctx context.Context, stream *Stream, g *group.Definition, p Progress) *server.ConsumerInfo {
	info, err := r.consumers.Info(ctx, p.Log, g.Name)
	if err != nil || r.isOutdated(info, g, p.Log) {
		return r.remoteInfo(stream, g, p)
	}
	// The counts of a paused consumer are outdated, unless only the group's pause has interrupted its work.
	interrupted := p.Assigned && info.NumAckPending > 0 && g.Paused(time.Now())
	if info.Paused && !interrupted {
		return r.remoteInfo(stream, g, p)
	}
	return info
}

// remoteInfo returns the counts of a part on which another region works, from the position that it has reported.
func (r *partReader) remoteInfo(stream *Stream, g *group.Definition, p Progress) *server.ConsumerInfo {
	last := max(p.Done.Last(), p.Done.Floor())
	info := &server.ConsumerInfo{NumPending: p.Left}
	info.Delivered.Stream, info.AckFloor.Stream = uint64(last), uint64(p.Done.Floor())
	if n, ok := r.count(p.Log, g.Filter(), last); ok && p.Log.Log == stream.Log {
		info.NumPending, info.NumAckPending = n, int(uint64(last)-geo.Ranges(p.Done).Len())
	}
	return info
}

// isOutdated reports whether a consumer on a part still has its position from before a reset, or that of a deleted group
// of the same name.
func (r *partReader) isOutdated(info *server.ConsumerInfo, g *group.Definition, part geo.CommitLog) bool {
	parts := r.catalog.Parts(part.Log)
	return len(parts) > 0 && cursors.LifeOf(info.Config) < startOn(g, part, parts[0].Origin).Life
}
