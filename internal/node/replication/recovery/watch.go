package recovery

import (
	"context"
	"slices"

	"geomq/broker/cluster"
	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
)

// leaderReports is the part of the result of Broker.Reports that Watch uses.
type leaderReports interface {
	Of(geo.CommitLog) cluster.Report
	News() <-chan struct{}
}

// Watch keeps the checkpoints of this region's open logs ahead of their ends until ctx is cancelled.
func (m *Manager) Watch(ctx context.Context) { m.watch(ctx, m.Broker.Reports()) }

// RefreshMarker keeps the time in the shutdown marker current until ctx is cancelled. In a region of several nodes, that time would
// say nothing about the age of a lagging copy.
func (m *Manager) RefreshMarker(ctx context.Context) {
	if m.Role.SharesStreams() || m.Role.HasStandbys() {
		<-ctx.Done()
		return
	}
	m.DataDir.Marker.Refresh(ctx)
}

func (m *Manager) watch(ctx context.Context, reports leaderReports) {
	open := func() []checkpoint.WatchedLog { return m.watched(reports) }
	cfg := checkpoint.WatchConfig{Open: open, MessageCount: m.Broker.MessagesReceived, Checkpoint: m.DataDir.Checkpoints.Seen}
	if m.Role.SharesStreams() {
		cfg.MessageCount, cfg.Updates = nil, reports.News()
	}
	checkpoint.WatchTails(ctx, cfg)
}

// watched returns this region's open logs. Others are excluded because a checkpoint implies that the log has been open.
func (m *Manager) watched(reports leaderReports) []checkpoint.WatchedLog {
	origins := slices.DeleteFunc(m.Workers.Origins(), func(l *Origin) bool { return !l.IsOrigin() || !l.Opened() })
	open := make([]checkpoint.WatchedLog, 0, len(origins))
	for _, l := range origins {
		log := checkpoint.WatchedLog{ID: l.ID, Tail: &l.Tail, Extent: func(ctx context.Context) (geo.Extent, error) { return l.Stored().Extent(ctx) }}
		if report := reports.Of(l.ID); report.Recent() && !l.Leads.Load() {
			log.Reported, log.ReportedAt = report.End, report.At
		}
		if m.Role.SharesStreams() && l.Leads.Load() {
			log.Written = func() <-chan struct{} { return l.Stored().Written() }
		}
		if l.Pinned && l.Leads.Load() {
			log.Share = l.shareCheckpoint
		}
		open = append(open, log)
	}
	return open
}
