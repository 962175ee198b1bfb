package blocks

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/datadir"
	"geomq/broker/internal/streams"
	"geomq/geo"
	"geomq/internal/sys"
)

// A log that has lost its oldest block looks trimmed, and its replicas would follow. The lost offsets are therefore noted in
// a file, and count as part of the log until they are restored or the log is trimmed past them.
const frontFile = "lost-front"

var noFront = geo.Range{First: 1}

func readFront(dir string) geo.Range {
	var r geo.Range
	text, err := os.ReadFile(filepath.Join(dir, frontFile))
	if err == nil {
		_, err = fmt.Sscanf(string(text), "%d %d", &r.First, &r.Last)
	}
	if err != nil {
		return noFront
	}
	return r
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

// noteLostFront notes the oldest offsets whose files are gone, unless they have expired. Whether a limit on size or count explains
// that is known only once the server has loaded the log.
func (l storedLog) noteLostFront() error {
	front, newest, err := l.RemovedFront()
	if err != nil || front.Len() == 0 || l.config.MaxAge > 0 && time.Since(newest) > l.config.MaxAge {
		return nil // without an index or a checkpoint, nothing is known
	}
	if noted := readFront(string(l.Files)); noted.Len() > 0 && front.First <= noted.Last+1 {
		front.First = min(front.First, noted.First)
	}
	return writeFront(string(l.Files), front)
}

// LostFront returns the offsets that a log has lost before first, the first one that it stores.
func (m *Manager) LostFront(id geo.CommitLog, first geo.Offset) geo.Range {
	if first <= 1 || id.Compacted() {
		return noFront
	}
	m.mu.Lock()
	noted, exists := m.fronts[id.Stream()]
	m.mu.Unlock()
	if exists && noted.First < first && first <= noted.Last+1 {
		if !m.full(id) {
			return geo.Range{First: noted.First, Last: first - 1}
		}
		m.setFront(id.Stream(), noFront)
	}
	if store, err := m.store(id.Stream()); err == nil && !exists {
		if lost := store.LostFront(); lost.Len() > 0 && lost.Last+1 == first {
			m.setFront(id.Stream(), lost)
			return lost
		}
	}
	return noFront
}

// full reports whether a log's retention leaves no room for earlier entries.
func (m *Manager) full(id geo.CommitLog) bool {
	c, err := m.Copy(id)
	if err != nil {
		return false
	}
	var state server.StreamState
	c.store.FastState(&state)
	cfg, _ := c.stream.Config() // Copy has found the stream's fields
	cfg = streams.Unfence(cfg)
	room := 2 * state.Bytes / max(state.Msgs, 1) // the size of the entry that retention removed last is unknown
	return cfg.MaxMsgs > 0 && state.Msgs >= uint64(cfg.MaxMsgs) || cfg.MaxBytes > 0 && state.Bytes+room > uint64(cfg.MaxBytes)
}

func (m *Manager) notedFront(id geo.CommitLog) geo.Range {
	m.mu.Lock()
	defer m.mu.Unlock()
	if noted, exists := m.fronts[id.Stream()]; exists {
		return noted
	}
	return noFront
}

// TrimFront removes the offsets before first from a log's lost front.
func (m *Manager) TrimFront(id geo.CommitLog, first geo.Offset) {
	if noted := m.notedFront(id); noted.First < first && noted.Len() > 0 {
		m.setFront(id.Stream(), geo.Range{First: min(first, noted.Last+1), Last: noted.Last})
	}
}

// Forget drops what is known about a stream that was removed.
func (m *Manager) Forget(stream string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.fronts, stream)
	delete(m.suspects, stream)
	delete(m.checkpoints, stream)
}

// setFront replaces a log's lost front. An empty one stays in memory, so that the store's own record is not noted again.
func (m *Manager) setFront(stream string, r geo.Range) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fronts[stream] = r
	if err := writeFront(datadir.Stream(m.cfg.Data, stream), r); err != nil {
		m.cfg.Log.Warn("could not record which of a log's oldest entries are lost", "log", stream, "offsets", r.String(), "err", err)
	}
}
