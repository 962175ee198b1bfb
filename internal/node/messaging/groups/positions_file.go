package groups

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/internal/sys"
)

// Positions are saved as a snapshot, and a journal with one line for each later save.
//
// After a power failure, a broker loads its cursors long before the node has read those sources. It holds back only the
// members of the groups in these files, and any other cursor would deliver from an outdated position. Every write that
// contains a definition is therefore synced.

// minJournalBytes is the size to which the journal may grow even if the snapshot is smaller.
const minJournalBytes = 64 << 10

// stored is the format of the snapshot and of a line of the journal.
type stored struct {
	// Snapshot is the checksum of the snapshot that a line continues. A line is ignored after another snapshot, as
	// after a restore.
	Snapshot    uint32              `json:"snapshot,omitempty"`
	Definitions []*group.Definition `json:"definitions"`
	Shares      []Share             `json:"shares"`
	// Sources locates the control records of the definitions, by group.
	Sources map[string]control.Source `json:"sources,omitempty"`
	// Revision is that of the horizon, which a new group may need before the control logs have been read.
	Revision uint64 `json:"revision,omitempty"`
}

// checksumPrefix begins an encoded stored. The checksum covers everything after its own field.
const checksumPrefix = `{"crc":"`

var errChecksum = errors.New("its checksum does not match")

func checksumField(rest []byte) []byte {
	return fmt.Appendf(nil, `%s%08x",`, checksumPrefix, crc32.ChecksumIEEE(rest))
}

func (s stored) encode() []byte {
	text, _ := json.Marshal(s) // cannot fail: the definitions were decoded from JSON or encoded before
	rest := text[1:]
	return append(checksumField(rest), rest...)
}

// decodeStored also accepts the snapshot of an older version, which has no checksum.
func decodeStored(text []byte) (s stored, err error) {
	if bytes.HasPrefix(text, []byte(checksumPrefix)) {
		size := min(len(checksumField(nil)), len(text))
		if !bytes.Equal(text[:size], checksumField(text[size:])) {
			return s, errChecksum
		}
	}
	return s, json.Unmarshal(text, &s)
}

// savedFiles describes the files that Save has written.
type savedFiles struct {
	mu       sync.Mutex // serializes saves; taken before Positions.mu
	valid    bool       // false before the first snapshot and after an error
	checksum uint32     // of the snapshot
	room     int        // bytes that the journal may still grow
	changes  uint64     // Positions.changes at the last save
	shares   int        // that the last save had
	written  baselines
}

func journalOf(file string) string { return strings.TrimSuffix(file, ".json") + ".journal" }

// Save writes the changes since the last call. It replaces the snapshot in file once the journal is as large, so the
// average cost is proportional to the changes.
func (pos *Positions) Save(file string) error { return pos.save(file, false) }

// SaveSnapshot is like Save, but always replaces the snapshot.
func (pos *Positions) SaveSnapshot(file string) error { return pos.save(file, true) }

func (pos *Positions) save(file string, snapshot bool) (err error) {
	saved := &pos.saved
	saved.mu.Lock()
	defer saved.mu.Unlock()
	s, snapshot := pos.takeUnsaved(snapshot || !saved.valid || saved.room <= 0)
	saved.shares = len(s.Shares)
	switch {
	case snapshot:
		_, saved.written = baselines{}.reduce(s.Shares)
		err = saved.replace(file, s)
	case len(s.Definitions)+len(s.Shares) > 0:
		s.Shares, saved.written = saved.written.reduce(s.Shares)
		err = saved.append(file, s)
	}
	saved.valid = err == nil
	if err != nil {
		return fmt.Errorf("save group positions: %w", err)
	}
	return nil
}

// lastSaved returns the number of positions in the last save.
func (pos *Positions) lastSaved() int {
	pos.saved.mu.Lock()
	defer pos.saved.mu.Unlock()
	return pos.saved.shares
}

// hasUnsavedDefinitions reports whether a definition has changed or expired since the last save.
func (pos *Positions) hasUnsavedDefinitions() bool {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	return len(pos.unsaved) > 0 || pos.rewrite
}

// takeUnsaved returns the changes since the last save, or the whole table if that is requested or necessary.
// pos.saved.mu must be held.
func (pos *Positions) takeUnsaved(whole bool) (s stored, isWhole bool) {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	isWhole = whole || pos.rewrite
	if isWhole {
		s = pos.collect(slices.Collect(maps.Keys(pos.definitions)), 0)
	} else {
		s = pos.collect(slices.Collect(maps.Keys(pos.unsaved)), pos.saved.changes)
	}
	pos.saved.changes = pos.changes
	pos.unsaved = map[string]bool{}
	pos.rewrite = false
	return s, isWhole
}

// collect returns the named definitions, and the shares that changed after a sequence number. mu must be held.
func (pos *Positions) collect(names []string, after uint64) stored {
	s := stored{Sources: map[string]control.Source{}, Revision: pos.horizon.Revision}
	s.Shares = pos.sortedSince(after, func(share *versionedShare) bool { return share.any > after })
	for _, name := range names {
		d := pos.definitions[name]
		if d == nil {
			continue
		}
		s.Definitions = append(s.Definitions, d)
		if source, _ := pos.records[name].sourceOf(d); source.Offset > 0 {
			s.Sources[name] = source
		}
	}
	return s
}

// Snapshot returns the contents of a snapshot file with the current state, or nil if no group has ever been known.
func (pos *Positions) Snapshot() []byte {
	if pos.isUnused() {
		return nil
	}
	pos.mu.Lock()
	s := pos.collect(slices.Collect(maps.Keys(pos.definitions)), 0)
	pos.mu.Unlock()
	return s.encode()
}

// isUnused reports whether no group has ever been known.
func (pos *Positions) isUnused() bool {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	return len(pos.definitions) == 0 && pos.horizon.Revision == 0
}

func (saved *savedFiles) replace(file string, s stored) error {
	text := s.encode()
	if err := sys.ReplaceFileDurably(file, text); err != nil {
		return err
	}
	saved.checksum = crc32.ChecksumIEEE(text)
	saved.room = max(len(text), minJournalBytes)
	if err := os.Remove(journalOf(file)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (saved *savedFiles) append(file string, s stored) error {
	s.Snapshot = saved.checksum
	line := append(s.encode(), '\n')
	journal, err := os.OpenFile(journalOf(file), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = journal.Write(line)
	saved.room -= len(line)
	if err == nil && len(s.Definitions) > 0 {
		err = errors.Join(journal.Sync(), sys.Fsync(filepath.Dir(file)))
	}
	return errors.Join(err, journal.Close())
}

// Load merges the files written by Save. A missing file counts as empty. An unreadable one yields an error that the
// caller may ignore.
func (pos *Positions) Load(file string) error {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var s stored
	if err == nil {
		s, err = decodeStored(text)
	}
	if err == nil {
		pos.restore(s)
		err = pos.loadJournal(journalOf(file), crc32.ChecksumIEEE(text))
	}
	if err != nil {
		return fmt.Errorf("load group positions from %s: %w", file, err)
	}
	return nil
}

// loadJournal merges the lines that continue a snapshot. Lines can be merged in any order, so it skips damaged ones.
func (pos *Positions) loadJournal(file string, snapshot uint32) error {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for line := range bytes.Lines(text) {
		s, damage := decodeStored(bytes.TrimSuffix(line, []byte("\n")))
		switch {
		case damage != nil:
			err = fmt.Errorf("skipped a line of its journal: %w", damage)
		case s.Snapshot == snapshot:
			pos.restore(s)
		}
	}
	return err
}

func (pos *Positions) restore(s stored) {
	for _, d := range s.Definitions {
		if d == nil || d.Validate() != nil {
			continue
		}
		if source, known := s.Sources[d.Name]; known {
			pos.note(d.Name, recordID{source.Region, definitionKey(d.Name)}, record{source, d})
		}
		pos.Define(d)
	}
	pos.mu.Lock()
	defer pos.mu.Unlock()
	pos.horizon.Revision = max(pos.horizon.Revision, s.Revision)
	for _, known := range s.Shares {
		pos.merge(known, false)
	}
}
