package view

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"time"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/files"
)

const (
	// pointsApart parts two points that are kept for long.
	pointsApart = time.Minute
	// synced is after how long what was written is on the disk for certain: JetStream
	// syncs every 2 min.
	synced = 5 * time.Minute
)

// point is where a view stood at a moment, as a Builder notes it.
type point struct {
	At time.Time `json:"at"`
	// Last is the view's last offset, Vector what it had merged by then.
	Last   geo.Offset `json:"last"`
	Vector string     `json:"vector"`
	// Trails tell of each CommitLog where keys of which times stand.
	Trails map[string]string `json:"trails"`
}

// next adds a point to those that are kept: the newest one, and others a minute apart
// back to one that was synced.
func next(points []point, p point) []point {
	if n := len(points); n > 1 && points[n-1].At.Sub(points[n-2].At) < pointsApart {
		points = points[:n-1]
	}
	for len(points) > 1 && p.At.Sub(points[1].At) > synced {
		points = points[1:]
	}
	return append(slices.Clone(points), p)
}

// remember tells the horizon what was merged. The notes spare reading what lies in
// front of them.
func (m *merging) remember(ctx context.Context) error {
	trails := m.trails()
	for log, at := range m.vector {
		trail := trails[log]
		stretch := dedupe.Stretch{Log: log, Range: geo.Range{First: trail.End() + 1, Last: at.Offset}}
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

// trails are the newest that tell of nothing behind what was merged. Newer ones were
// written before a power cut took the end of the view.
func (m *merging) trails() map[geo.CommitLog]dedupe.Trail {
	for _, p := range slices.Backward(m.points) {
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

// readNotes returns nothing where there are none that can be read: what they tell can
// be had from the logs and the view.
func (b *Builder) readNotes() []point {
	var points []point
	text, err := os.ReadFile(b.Notes)
	if err == nil {
		err = json.Unmarshal(text, &points)
	}
	if err != nil && !os.IsNotExist(err) {
		b.Logger.Warn("the notes of the merged view can't be read, reading the logs instead", "error", err)
		return nil
	}
	return points
}

// note writes down how the view stands, once it holds all that the notes speak of.
func (m *merging) note(ctx context.Context) error {
	if len(m.vector) == 0 || m.unsure {
		return nil
	}
	p := point{At: time.Now(), Last: m.last, Vector: m.vector.Text(geo.CommitLog{}), Trails: map[string]string{}}
	for log := range m.vector {
		p.Trails[log.Stream()] = m.horizon.Trail(log).String()
	}
	points := next(m.points, p)
	text, err := json.Marshal(points)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, again)
	defer cancel()
	if !m.applied.await(ctx, m.last, m.appender.Done()) {
		return nil // next time
	}
	if err = files.Replace(m.Notes, text); err != nil {
		return fmt.Errorf("write the notes of the merged view: %w", err)
	}
	m.points = points
	return nil
}
