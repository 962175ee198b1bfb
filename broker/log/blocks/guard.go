package blocks

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/internal/sys"
)

// guard keeps the bounds of a running copy from changing unnoticed. It lives as long as the copy's store.
type guard struct {
	manager *Manager
	id      geo.CommitLog
	tracker *private.Tracker // set before the guard is listed in Manager.guards

	mu       sync.Mutex   // guards the fields below; acquired before the store's lock; not held during an fsync
	recorded boundsRecord // the content of the file
	trimming geo.Offset   // the target of the last trim

	// These belong to the goroutine of recordBounds.
	ticked boundsRecord // as of the last tick
	newest fileSize     // of the newest block file, as of the last tick
}

type fileSize struct {
	block uint32
	bytes int64
}

// installedGuard returns the guard of a stream's current store, or nil. It takes no lock of the server.
func (m *Manager) installedGuard(stream string) *guard {
	m.mu.Lock()
	defer m.mu.Unlock()
	if g := m.guards[stream]; g != nil && !g.tracker.Closed() {
		return g
	}
	return nil
}

// guardOf returns the guard of a log, and installs it if necessary. It returns nil if the log is compacted or has no copy here.
func (m *Manager) guardOf(id geo.CommitLog) *guard {
	if g := m.installedGuard(id.Stream()); g != nil || id.Compacted() {
		return g
	}
	stream, err := private.StreamOf(m.cfg.Server(), datadir.AppAccount, id.Stream())
	if err != nil {
		return nil
	}
	g := &guard{manager: m, id: id}
	g.recorded = readBounds(g.dir())
	g.ticked = g.recorded
	if g.tracker, err = private.NewTracker(stream, g); err != nil {
		return nil
	}
	m.mu.Lock()
	installed := m.guards[id.Stream()]
	if installed != nil && !installed.tracker.Closed() {
		m.mu.Unlock()
		return installed
	}
	m.guards[id.Stream()] = g
	m.mu.Unlock()
	g.tracker.Start()
	return g
}

func (g *guard) dir() string { return datadir.Stream(g.manager.cfg.Data, g.id.Stream()) }

// Recovered guards all logs. Call it when a server has recovered its streams, before it accepts connections.
func (m *Manager) Recovered() {
	for _, id := range m.runningLogs() {
		c, err := m.Copy(id)
		if err != nil || c.guard == nil {
			continue
		}
		// The server reports the files of an outdated index as lost, also if retention has removed them.
		c.store.ForgetLost(readBounds(c.guard.dir()).Floor)
		c.guard.FloorMoved() // retention may have removed files at the start
	}
}

// Unloadable keeps the server from erasing the intact entries of a corrupt file, and has the copy checked. It is called by
// the goroutine that loads the block, and must not take any lock of the server.
func (m *Manager) Unloadable(w private.Warning) {
	id, err := geo.ParseLogOrView(w.Stream)
	if err != nil || id.Compacted() {
		return
	}
	g := m.installedGuard(w.Stream)                                            // nil during the start, for which Prepare has checked the newest file
	if !sameDirectory(string(w.Files), datadir.Stream(m.cfg.Data, w.Stream)) { // there is no file to salvage, or the stream is in a team's account
		if g != nil {
			m.Suspect(w.Stream, max(g.tracker.End(), 1))
		}
		return
	}
	l := storedLog{Files: w.Files, id: id}
	known := readBounds(l.dir()).Bounds
	if w.Block == known.FloorBlock {
		if lost := l.findLostFront(known, m.notedFront(id)); lost.Len() > 0 {
			_ = m.setFront(id, lost) // the guard retries, and reports the error
		}
	}
	var end geo.Offset
	if numbers, _ := l.Blocks(); g != nil && len(numbers) > 0 && w.Block == slices.Max(numbers) {
		end = g.tracker.End()
	}
	m.logCorrupt(id, w.Block)
	if _, err := l.Salvage(w.Block, end); err != nil {
		m.cfg.Log.Error("could not salvage a corrupt block file", "log", id.String(), "error", err)
	}
	m.renewCheckpoint(w.Stream)
	m.Suspect(w.Stream, max(end, 1))
}

func sameDirectory(a, b string) bool {
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	return errFirst == nil && errSecond == nil && os.SameFile(first, second)
}

// Written returns the last offset that was written to this broker's copy of a log, or 0. It is cheap to call.
func (m *Manager) Written(id geo.CommitLog) geo.Offset {
	if g := m.installedGuard(id.Stream()); g != nil {
		return g.tracker.End()
	}
	return 0
}

// RestoreEnd turns the entries that the server has dropped from the end of a copy into a hole, so that their offsets are not reused.
func (m *Manager) RestoreEnd(id geo.CommitLog) {
	g := m.installedGuard(id.Stream())
	if g == nil {
		return
	}
	lost, err := g.tracker.RestoreEnd()
	if lost.Len() > 0 && err == nil { // a store that cannot be written restarts the server
		m.cfg.Log.Error("the newest entries of a log are missing or corrupt, and will be fetched from another holder", "log", id.String(), "offsets", lost.String())
	}
}

// EndReused implements private.BoundsObserver. The server's logger detects the message, and the broker is then restarted.
func (g *guard) EndReused(offset, end geo.Offset) {
	g.mu.Lock()
	next := g.recorded
	next.End = end
	err := g.write(next) // for the restart
	g.mu.Unlock()
	if err != nil {
		panic(fmt.Sprintf("geomq: %v; stopping rather than reusing offset %d of %s; check the disk and restart the node", err, offset, g.id))
	}
	g.manager.cfg.Server().Errorf("critical write error: %s ends at offset %d, but a corrupt file made it continue at %d", g.id, end, offset)
}

// EndSynced implements private.BoundsObserver. A file that is cut at the end of a record looks intact, so only this record
// can show after a kill that acknowledged entries are missing.
func (g *guard) EndSynced(end geo.Offset) {
	g.mu.Lock()
	defer g.mu.Unlock()
	next := g.recorded
	if next.Floor == 0 {
		next.Bounds, _ = g.bounds()
	}
	next.End = end
	_ = g.write(next) // the next tick retries, and reports the error
}

// FloorMoved implements private.BoundsObserver.
func (g *guard) FloorMoved() {
	g.mu.Lock()
	defer g.mu.Unlock()
	now, _ := g.bounds()
	last := g.recorded
	// While a log has a single file, every removal may be reported.
	if now.FloorBlock == last.FloorBlock && now.FloorBlock == now.EndBlock {
		return
	}
	_ = g.write(boundsRecord{Bounds: now, reserved: last.reserved}) // the next tick retries, and reports the error
	if now.FloorBlock != last.FloorBlock && now.Floor > last.reserved {
		g.manager.overtaken.Notify()
	}
}

// raiseFloor records a floor before the entries below it are removed.
func (g *guard) raiseFloor(floor geo.Offset) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.trimming = floor
	if g.recorded.Floor > 0 {
		_ = g.write(g.recorded) // as in FloorMoved
	}
}

// bounds returns the bounds of the store. If its first offset has moved because of a loss, that is noted first.
func (g *guard) bounds() (now private.Bounds, floorBlockEnd geo.Offset) {
	now, floorBlockEnd = g.tracker.Bounds()
	g.manager.LostFront(g.id, now.Floor)
	return now, floorBlockEnd
}

// write updates the file without syncing it. The floor stays where it is until a lost front is on disk. The caller must hold g.mu.
func (g *guard) write(next boundsRecord) error {
	if err := g.manager.saveFront(g.id); err != nil {
		return err
	}
	next.Floor = max(next.Floor, g.trimming)
	if next == g.recorded || g.tracker.Closed() {
		return nil
	}
	if err := writeBounds(g.dir(), next); err != nil {
		return err
	}
	g.recorded = next
	return nil
}

// tick records the current bounds, and reserves the floor if that is due.
func (g *guard) tick() error {
	g.mu.Lock()
	now, floorBlockEnd := g.bounds()
	next, durable := reserve(g.ticked, now, floorBlockEnd)
	err := g.write(next)
	g.mu.Unlock()
	if err == nil && durable {
		err = errors.Join(sys.Fsync(filepath.Join(g.dir(), boundsFile)), sys.Fsync(g.dir()))
	}
	if err == nil {
		g.ticked = next
	}
	return err
}

// checkNewest has the newest file checked if it is gone or has shrunk. The server would not notice: it appends to the open file, and
// reads from its cache.
func (g *guard) checkNewest() {
	now := fileSize{block: g.ticked.EndBlock}
	info, err := private.Files(g.dir()).Stat(now.block)
	if err == nil {
		now.bytes = info.Size()
	}
	shrunk := now.block == g.newest.block && now.bytes < g.newest.bytes
	if (shrunk || errors.Is(err, fs.ErrNotExist)) && g.ticked.End > 0 {
		g.manager.Suspect(g.id.Stream(), g.ticked.End)
	}
	g.newest = now
}

// release records the current bounds without a reservation, because retention is about to stop.
func (g *guard) release() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	now, _ := g.bounds()
	return g.write(boundsRecord{Bounds: now})
}

// liveGuards returns the guards whose stores are open, and forgets the others.
func (m *Manager) liveGuards() []*guard {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.guards, func(_ string, g *guard) bool { return g.tracker.Closed() })
	return slices.Collect(maps.Values(m.guards))
}

// recordBounds records the bounds of all logs until ctx is cancelled.
func (m *Manager) recordBounds(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			timer.Reset(sys.UntilTick(maintainInterval))
		case <-m.overtaken:
		case <-ctx.Done():
			for _, g := range m.liveGuards() {
				_ = g.release() // the index has the same bounds
			}
			return
		}
		var failed error
		for _, g := range m.liveGuards() {
			m.noteMissedLimits(g.id)
			if err := g.tick(); err != nil && !errors.Is(err, fs.ErrNotExist) {
				failed = fmt.Errorf("%s: %w", g.id, err)
			}
			g.checkNewest()
		}
		sys.Task{Name: "record the bounds of a log"}.Report(ctx, failed)
	}
}
