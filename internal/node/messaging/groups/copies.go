package groups

import (
	"context"
	"fmt"
	"sync"
	"time"

	"geomq/broker"
	"geomq/broker/consume/consumers"
	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/node/service/logs"
)

// SkipCopy reports whether a group has processed a copy of a message among the candidates, and if so counts the message as skipped.
// life is the incarnation of the cursor that asks. It applies the rule of package dedupe, and returns false after any failure.
func (c *Coordinator) SkipCopy(ctx context.Context, name string, life uint64, message dedupe.Location, candidates []dedupe.Location) bool {
	g, err := c.lookupGroup(name)
	log := c.Workers.Find(message.Part)
	if err != nil || g.Scope != group.Once || log == nil {
		return false
	}
	start := g.Start(g.PartOf(message.Part, c.Config.Region))
	if start.Life != life {
		return false
	}
	e, err := c.entryAt(ctx, message)
	if err != nil {
		return false
	}
	configured, _ := c.Configured.Named(message.Part.Log)
	window := c.CopyWindows.Shortest(&configured)
	for _, candidate := range candidates {
		share := c.Positions.shareOf(g, candidate.Part)
		// A reset of this part alone asks for its messages again, whatever the group has done with their copies.
		replayed := message.Offset <= start.Again && share.Life < life
		if replayed || !c.hasProcessed(ctx, &share, candidate, string(e.Subject)) {
			continue
		}
		if other, err := c.entryAt(ctx, candidate); err != nil || !dedupe.AreCopies(&e, &other, window) {
			continue
		}
		if c.Positions.addSkippedCopy(c.Positions.shareOf(g, message.Part).PositionKey, life, message.Offset) {
			c.of(log).skips.add(name, 1)
		}
		return true
	}
	return false
}

// hasProcessed reports whether a group has processed a message of the part that share describes.
func (c *Coordinator) hasProcessed(ctx context.Context, share *Share, message dedupe.Location, subject string) bool {
	if share.HasProcessed(message.Offset, subject) {
		return true
	}
	if share.Turn.Region != c.Config.Region || ctx.Err() != nil {
		return false
	}
	// The part's cursor is in this region, and may have an acknowledgement that it has not reported yet.
	held, err := c.lookupPart(ctx, message.Part)
	if err != nil {
		return false
	}
	acked, err := held.Acked(share.Group)
	return err == nil && evidenceOf(&acked, share.Life).HasProcessed(message.Offset, subject)
}

// evidenceOf returns what a consumer's state proves for an incarnation of its group.
func evidenceOf(acked *consumers.Acked, life uint64) dedupe.Evidence {
	if acked.Life != life {
		return dedupe.Evidence{}
	}
	return dedupe.EvidenceOf(acked.Processed)
}

func (c *Coordinator) lookupPart(ctx context.Context, id geo.CommitLog) (logs.Stored, error) {
	log := c.Workers.Find(id)
	if log == nil {
		return logs.Stored{}, broker.ErrNoLog
	}
	return c.of(log).recentLookup(ctx)
}

func (c *Coordinator) entryAt(ctx context.Context, at dedupe.Location) (entry.Entry, error) {
	held, err := c.lookupPart(ctx, at.Part)
	if err != nil {
		return entry.Entry{}, err
	}
	return held.Entry(ctx, at.Offset)
}

// WarnOfCopies reports why the index of a log may miss copies.
func (c *Coordinator) WarnOfCopies(log geo.LogName, reason string) {
	text := fmt.Sprintf("groups on %s in %s may process a message twice if it was retried in another region: %s", log, c.Config.Region, reason)
	c.Log.Warn(text)
	c.Events.Record(control.Record{Kind: control.GroupRepeats, Key: fmt.Sprintf("%s/%s@%s", control.GroupRepeats, log, c.Config.Region), Text: text})
}

// skipEventDelay is how long skipped copies are collected for one event.
const skipEventDelay = 3 * time.Second

// skipCounts counts the skipped copies of one part that no event has reported yet.
type skipCounts struct {
	mu     sync.Mutex
	since  time.Time
	counts map[string]uint64 // by group
}

func (s *skipCounts) add(name string, n uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counts == nil {
		s.counts = map[string]uint64{}
		s.since = time.Now()
	}
	s.counts[name] += n
}

func (s *skipCounts) takeDue() map[string]uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counts == nil || time.Since(s.since) < skipEventDelay {
		return nil
	}
	counts := s.counts
	s.counts = nil
	return counts
}

// report records the events that are due.
func (s *skipCounts) report(log *logs.Log) {
	for name, n := range s.takeDue() {
		text := fmt.Sprintf("group %s skips %s of %s: it has processed the same messages in the logs of other regions", name, geo.Entries(n), log.ID)
		log.Logger.Info(text)
		log.Events.Record(control.Record{Kind: control.GroupRepeats, Key: log.Key(control.GroupRepeats) + "/" + name, Log: log.ID.Stream(), Text: text})
	}
}
