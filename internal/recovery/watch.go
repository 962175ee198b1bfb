package recovery

import (
	"context"

	"geomq/broker/leads"
	"geomq/geo"
	"geomq/internal/checkpoint/ends"
)

// leaderReports is the part of *leads.Reports that Watch uses.
type leaderReports interface {
	Of(geo.CommitLog) leads.Report
	News() <-chan struct{}
}

// Watch keeps the checkpoints of this region's open logs ahead of their ends until ctx is cancelled.
func (k *Manager) Watch(ctx context.Context) { k.watch(ctx, k.Broker.Reports()) }

func (k *Manager) watch(ctx context.Context, reports leaderReports) {
	open := func() []ends.Log { return k.watched(reports) }
	cfg := ends.Config{Open: open, MessageCount: k.Broker.TakenIn, Checkpoint: k.DataDir.Notes.Seen, Log: k.Log}
	if k.Config.Broker.Clustered() {
		cfg.MessageCount, cfg.Updates = nil, reports.News()
	}
	ends.Run(ctx, cfg)
}

// watched returns this region's open logs. Others are excluded because a checkpoint implies that the log has been open.
func (k *Manager) watched(reports leaderReports) (open []ends.Log) {
	for _, l := range k.Origins() {
		if !l.IsOrigin() || !l.Opened() {
			continue
		}
		log := ends.Log{ID: l.ID, Tail: &l.Tail, Extent: func(ctx context.Context) (geo.Extent, error) { return l.Stored().Extent(ctx) }}
		if report := reports.Of(l.ID); report.Recent() && !l.Leads.Load() {
			log.Reported, log.ReportedAt = report.End, report.At
		}
		if l.Pinned && l.Leads.Load() {
			log.Share = l.shareCheckpoint
		}
		open = append(open, log)
	}
	return open
}
