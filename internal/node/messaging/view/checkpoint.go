package view

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// checkpointSpacing separates the retained checkpoints.
	checkpointSpacing = time.Minute
	// syncDelay is the time after which a write is certainly on disk. The view may come from a release that synced every 2 min.
	syncDelay = 5 * time.Minute
)

// checkpoint is the position of a view at one time.
type checkpoint struct {
	At time.Time `json:"at"`
	// Last is the view's last offset, and Vector its merge position.
	Last   geo.Offset `json:"last"`
	Vector string     `json:"vector"`
	// Trails map times to offsets for each CommitLog.
	Trails map[string]string `json:"trails"`
}

// addCheckpoint appends p. It retains the newest checkpoint, and older ones a minute apart back to one that is synced.
func addCheckpoint(points []checkpoint, p checkpoint) []checkpoint {
	if n := len(points); n > 1 && points[n-1].At.Sub(points[n-2].At) < checkpointSpacing {
		points = points[:n-1]
	}
	for len(points) > 1 && p.At.Sub(points[1].At) > syncDelay {
		points = points[1:]
	}
	return append(slices.Clone(points), p)
}

// loadHorizon restores the deduplication state. A checkpoint avoids reading the entries before it.
func (m *merger) loadHorizon(ctx context.Context) error {
	trails := m.trails()
	for log, at := range m.vector {
		trail := trails[log]
		stretch := dedupe.Span{Log: log, Range: geo.Range{First: trail.End() + 1, Last: at.Offset}}
		if stretch.Len() > 0 {
			if err := m.keys(ctx, stretch, func(c dedupe.Copy) { trail.Extend(c) }); err != nil {
				return err
			}
			trail.Pass(at.Offset)
		}
		m.horizon.Resume(log, trail)
	}
	return nil
}

// trails returns the newest trails that do not exceed the merge position. Newer ones predate a power failure that
// truncated the view.
func (m *merger) trails() map[geo.CommitLog]dedupe.Trail {
	for _, p := range slices.Backward(m.checkpoints) {
		trails, fit := map[geo.CommitLog]dedupe.Trail{}, true
		for log, at := range m.vector {
			trail, err := dedupe.ParseTrail(p.Trails[log.Stream()])
			trails[log], fit = trail, fit && err == nil && trail.End() <= at.Offset
		}
		if fit {
			return trails
		}
	}
	return nil
}

// readCheckpoints returns nil if the file is missing or corrupt. The state can be rebuilt from the logs and the view.
func (b *Builder) readCheckpoints() []checkpoint {
	var points []checkpoint
	err := sys.LoadJSON(b.CheckpointFile, &points)
	if ignoreNotExist(err) != nil {
		b.Logger.Warn("could not read the checkpoints of the merged view, reading the logs instead", "error", err)
		return nil
	}
	return points
}

// saveCheckpoint records the current position, once the view has stored it.
func (m *merger) saveCheckpoint(ctx context.Context) error {
	if len(m.vector) == 0 || m.recovering {
		return nil
	}
	p := checkpoint{At: time.Now(), Last: m.last, Vector: m.vector.Text(geo.CommitLog{}), Trails: map[string]string{}}
	for log := range m.vector {
		p.Trails[log.Stream()] = m.horizon.Trail(log).String()
	}
	points := addCheckpoint(m.checkpoints, p)
	text, err := json.Marshal(points)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, retryDelay)
	defer cancel()
	if !m.applied.await(ctx, m.last, m.appender.Done()) {
		return nil // retried at the next interval
	}
	if err = sys.ReplaceFile(m.CheckpointFile, text); err != nil {
		return fmt.Errorf("write the checkpoints of the merged view: %w", err)
	}
	m.checkpoints = points
	return nil
}
