package blocks

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/internal/sys"
)

// A log's lost front is the range of offsets from its floor to its first stored entry. The server does not count them as part of
// the log, so replicas would trim their own copies. The range is therefore noted in a file, and counts as part of the log until it
// is restored or the log is trimmed past it.
const frontFile = "lost-front"

var noFront = geo.Range{First: 1}

// front is a log's lost front in memory.
type front struct {
	geo.Range
	saved   bool // the file has the same range
	expired bool // see Copy.FrontExpired
}

// readFront returns the noted front. If the note is unreadable, any offset before the first entry may be lost.
func (l storedLog) readFront() geo.Range {
	var r geo.Range
	text, err := os.ReadFile(filepath.Join(l.dir(), frontFile))
	if errors.Is(err, fs.ErrNotExist) {
		return noFront
	}
	if err == nil {
		_, err = fmt.Sscanf(string(text), "%d %d\n", &r.First, &r.Last)
	}
	if err == nil && r.First > 0 && r.Len() > 0 {
		return r
	}
	_, first := l.firstReadable()
	return geo.Range{First: 1, Last: max(first, 1) - 1}
}

func writeFront(dir string, r geo.Range) error {
	path := filepath.Join(dir, frontFile)
	if r.Len() > 0 {
		return sys.ReplaceFileDurably(path, fmt.Appendf(nil, "%d %d\n", r.First, r.Last))
	}
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// firstReadable returns the head of the files, and the offset at which the server will begin the log. That is 0 if the files
// cannot be read, which the server reports.
func (l storedLog) firstReadable() (private.Head, geo.Offset) {
	head, err := l.Head()
	if err != nil || head.First > 0 {
		return head, head.First
	}
	tail, err := l.Tail()
	if err != nil {
		return head, 0
	}
	return head, tail.Last + 1
}

// findLostFront compares the files with the log's floor. The result includes an adjacent front that was noted earlier.
func (l storedLog) findLostFront(known private.Bounds, noted geo.Range) geo.Range {
	head, first := l.firstReadable()
	lost := lostFront(known, head, first)
	if lost.Len() > 0 && noted.Len() > 0 && lost.First <= noted.Last+1 {
		lost.First = min(lost.First, noted.First)
	}
	return lost
}

// noteLostFront notes the offsets from the floor whose files are gone or corrupt.
func (l storedLog) noteLostFront(known private.Bounds) error {
	if lost := l.findLostFront(known, l.readFront()); lost.Len() > 0 {
		return writeFront(l.dir(), lost)
	}
	return nil
}

// LostFront returns the offsets that a log has lost before first, the first one that it stores.
func (m *Manager) LostFront(id geo.CommitLog, first geo.Offset) geo.Range {
	if first <= 1 || id.Compacted() {
		return noFront
	}
	noted := m.notedFront(id)
	if noted.First < first && first <= noted.Last+1 {
		return geo.Range{First: noted.First, Last: first - 1}
	}
	g := m.installedGuard(id.Stream())
	if g == nil {
		return noFront
	}
	lost := g.tracker.LostFront()
	if lost.Len() == 0 || lost.Last+1 != first {
		return noFront
	}
	if noted.Len() > 0 && lost.First <= noted.Last+1 {
		lost.First = min(lost.First, noted.First)
	}
	_ = m.setFront(id, lost) // the guard retries, and reports the error
	return lost
}

func (m *Manager) notedFront(id geo.CommitLog) geo.Range {
	m.mu.Lock()
	defer m.mu.Unlock()
	if noted, exists := m.fronts[id.Stream()]; exists {
		return noted.Range
	}
	return noFront
}

// Trim must be called before the entries before first are removed from a log.
func (m *Manager) Trim(id geo.CommitLog, first geo.Offset) {
	m.trimFront(id, first)
	if g := m.installedGuard(id.Stream()); g != nil {
		g.raiseFloor(first)
	}
}

// trimFront removes the offsets before first from a log's lost front.
func (m *Manager) trimFront(id geo.CommitLog, first geo.Offset) {
	noted := m.notedFront(id)
	if noted.Len() == 0 || first <= noted.First {
		return
	}
	noted.First = min(first, noted.Last+1)
	if g := m.installedGuard(id.Stream()); g != nil {
		g.tracker.ForgetLost(noted.First)
	}
	_ = m.setFront(id, noted) // the guard retries, and reports the error
}

// setFront replaces a log's lost front. After an error it is kept in memory, and saveFront must be called again.
func (m *Manager) setFront(id geo.CommitLog, r geo.Range) error {
	m.mu.Lock()
	before := m.fronts[id.Stream()]
	m.fronts[id.Stream()] = front{Range: r, expired: before.expired && r.Len() > 0 && r.Last <= before.Last}
	m.mu.Unlock()
	return m.saveFront(id)
}

// saveFront writes a log's lost front, unless it has been written.
func (m *Manager) saveFront(id geo.CommitLog) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	noted, exists := m.fronts[id.Stream()]
	if !exists || noted.saved {
		return nil
	}
	if err := writeFront(datadir.Stream(m.cfg.Data, id.Stream()), noted.Range); err != nil {
		return fmt.Errorf("record that offsets %s of %s are missing: %w", noted.Range, id, err)
	}
	noted.saved = true
	m.fronts[id.Stream()] = noted
	return nil
}

// WithFront extends an extent by the log's lost front.
func (m *Manager) WithFront(id geo.CommitLog, e geo.Extent) geo.Extent {
	if front := m.LostFront(id, e.First); front.Len() > 0 {
		e.First = front.First
	}
	return e
}
