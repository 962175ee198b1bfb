package view

import (
	"context"
	"errors"
	"time"

	"geomq/broker"
	"geomq/broker/log/blocks"
	"geomq/geo"
	"geomq/internal/sys"
)

// The pause after a check of all files is scrubPauseFactor times its duration, within these limits.
const (
	minScrubPause    = 10 * time.Second
	maxScrubPause    = 10 * time.Minute
	scrubPauseFactor = 20
)

// scrub checks this broker's copy of a view until ctx is cancelled. JetStream's consumers pass a corrupt record without reporting it.
func (m *Manager) scrub(ctx context.Context, id geo.CommitLog) {
	for pause := minScrubPause; sys.Sleep(ctx, pause); {
		began := time.Now()
		var err error
		if files, noCopy := m.Broker.Blocks().Copy(id); noCopy == nil {
			err = errors.Join(m.scrubFiles(ctx, id, files), m.fetchFromLeader(ctx, id, files))
		}
		sys.Task{Name: "check the files of a merged view", Log: id.Stream()}.Report(ctx, err)
		pause = min(max(scrubPauseFactor*time.Since(began), minScrubPause), maxScrubPause)
	}
}

func (m *Manager) scrubFiles(ctx context.Context, id geo.CommitLog, files *blocks.Copy) error {
	extent := files.Extent()
	for next := extent.First; next <= extent.Last && m.ScrubLimiter != nil; {
		var check blocks.Check
		var failed error
		err := m.ScrubLimiter.Read(ctx, func() int {
			check, failed = m.excise(id, files, next)
			return check.Size
		})
		if err != nil || failed != nil || check.Last < next {
			return errors.Join(err, failed)
		}
		next = check.Last + 1
	}
	return nil
}

// excise checks the block file at an offset, and turns its corrupt records into holes.
func (m *Manager) excise(id geo.CommitLog, files *blocks.Copy, at geo.Offset) (blocks.Check, error) {
	check, _, err := files.Check(at)
	if err != nil || !check.Damaged() {
		return check, err
	}
	m.Log.Warn("rewriting a damaged block file; check the disk", "log", id.Stream(), "corrupt", check.Corrupt.Brief())
	return check, files.Excise(at)
}

// fetchFromLeader fills the holes that only a follower's copy has. The Builder restores those of the leader.
func (m *Manager) fetchFromLeader(ctx context.Context, id geo.CommitLog, files *blocks.Copy) error {
	if !files.Replicated() || files.Absent() == 0 {
		return nil
	}
	missing, err := files.Missing()
	if err != nil {
		return err
	}
	view, err := m.Store.Lookup(ctx, id)
	if err != nil {
		return err
	}
	leader, err := view.Leader(ctx)
	if err != nil || leader == m.Config.Node {
		return err
	}
	present, err := view.Present(ctx, files.Extent().Range())
	if err != nil {
		return err
	}
	for _, hole := range missing {
		for _, r := range present.Intersect(hole) {
			if err := files.FetchFromPeer(ctx, leader, r, files.FillFromPeer); err != nil {
				return err
			}
		}
	}
	return files.Repaired()
}

// blockCopy implements ownCopy.
type blockCopy struct {
	*blocks.Copy
	manager *Manager
	id      geo.CommitLog
}

func (m *Manager) ownCopy(id geo.CommitLog) (ownCopy, error) {
	if broker.UsesEngine {
		return m.storedCopy(id)
	}
	files, err := m.Broker.Blocks().Copy(id)
	return blockCopy{files, m, id}, err
}

func (c blockCopy) Range() geo.Range { return c.Extent().Range() }

func (c blockCopy) corruptIn(geo.Range) bool { return c.Salvaged() }

// prepare turns the corrupt records that readers have met into holes.
func (c blockCopy) prepare(context.Context) error {
	for _, suspect := range c.TakeSuspects() {
		if _, err := c.manager.excise(c.id, c.Copy, suspect.First); err != nil {
			c.Suspect(suspect.First)
			return err
		}
	}
	return nil
}

func (c blockCopy) settle(_ context.Context, holes geo.Ranges) error {
	if front := c.Front(); front.Len() > 0 && holes.Covers(front) { // SetGaps ignores it
		c.DropFront()
	}
	return c.Repaired()
}
