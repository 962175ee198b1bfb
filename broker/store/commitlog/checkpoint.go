package commitlog

import (
	"errors"
	"io/fs"
	"math"
	"path"
	"slices"

	"geomq/broker/store/vfs"
	"geomq/geo"
)

// A checkpoint takes three steps, and their order matters:
//
//  1. Sync makes the segments' bytes durable, then their names, then the directory's name. After a crash here, the old State is still
//     valid, because the bytes that it lists are never overwritten and its files still exist. Clean removes what was added.
//  2. The owner stores the new State durably.
//  3. Release removes the files that only older States list. After a crash here, Clean removes them.
//
// Neither a removal nor a truncation is synced, because Clean repeats them. Bytes that were unsynced at a crash or a failed sync
// are beyond the sizes in the State, so they are never read, and are written again.

// Sync makes all earlier mutations durable, and returns a State that includes them. If nothing has changed, it does no I/O.
func (l *Log) Sync() (State, error) {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if err := l.flush(true); err != nil {
		return State{}, l.wrap("write", err)
	}
	l.retire(l.replaceSegments(nil))
	if err := l.syncFiles(); err != nil {
		return State{}, l.wrap("sync", l.fail(err))
	}
	if err := l.syncNames(); err != nil {
		return State{}, l.wrap("sync", l.fail(err))
	}
	l.writer.released = append(l.writer.released, l.writer.retired...)
	l.writer.retired = nil
	return l.snapshot(), nil
}

// syncFiles syncs and closes the segments that have been appended to.
func (l *Log) syncFiles() error {
	w := &l.writer
	for len(w.unsynced) > 0 {
		f := w.unsynced[0]
		w.unsynced = w.unsynced[1:]
		err := f.finish()
		l.mu.Lock()
		err = errors.Join(err, f.segment.closeError)
		l.mu.Unlock()
		if err != nil {
			return err
		}
	}
	w.unsynced = nil
	return nil
}

func (l *Log) syncNames() error {
	w := &l.writer
	if !w.namesChanged {
		return nil
	}
	if err := l.options.FS.SyncDir(l.dir); err != nil {
		return err
	}
	if !w.dirDurable {
		if err := l.options.FS.SyncDir(path.Dir(l.dir)); err != nil {
			return err
		}
	}
	w.namesChanged = false
	w.dirDurable = true
	return nil
}

// createDir creates the directory, unless that has been done.
func (l *Log) createDir() error {
	if l.writer.dirDurable || l.writer.namesChanged {
		return nil
	}
	if err := l.options.FS.Mkdir(l.dir); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// snapshot returns the State of the offsets that have been written. The mutations since the flush may concern later ones.
func (l *Log) snapshot() State {
	l.mu.Lock()
	defer l.mu.Unlock()
	unwritten := geo.Range{First: l.written + 1, Last: math.MaxInt64}
	s := State{
		trimmed:  min(l.first-1, l.written),
		last:     l.written,
		hidden:   slices.Clone(l.hidden),
		damaged:  geo.Minus(l.damaged, geo.Ranges{unwritten}),
		segments: make([]segmentState, len(l.segments)),
	}
	s.hidden.remove(unwritten)
	if l.oldest.offset <= l.written {
		s.oldest = l.oldest
	}
	if l.newest.offset <= l.written {
		s.newest = l.newest
	}
	for i, current := range l.segments {
		current.listed = true
		s.segments[i] = current.segmentState
	}
	return s
}

// retire disposes of segments that no longer belong to the log. A State may be the durable one from the moment that Sync has
// returned it, so the files that one has listed stay until Release. It requires writeMu.
func (l *Log) retire(segments []*segment) {
	w := &l.writer
	for _, s := range segments {
		if i := slices.IndexFunc(w.unsynced, func(f segmentFile) bool { return f.segment == s }); i >= 0 {
			_ = w.unsynced[i].file.Close() // no State will list its unsynced bytes
			w.unsynced = slices.Delete(w.unsynced, i, i+1)
		}
		if s.listed || l.removeFiles(s) != nil { // Release reports an error that persists
			w.retired = append(w.retired, s)
		}
	}
}

// Release removes the files that the last State from Sync no longer lists. That State must be durable.
func (l *Log) Release() error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	w := &l.writer
	for len(w.released) > 0 {
		if err := l.removeFiles(w.released[0]); err != nil {
			return l.wrap("shrink", err)
		}
		w.released = w.released[1:]
	}
	w.released = nil
	return nil
}

// Clean removes what was written after the State with which the log was opened, and records missing bytes as damage. Call it once,
// before any writing, when that State is known to be the last durable one.
func (l *Log) Clean() error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if l.writer.failure != nil {
		return l.wrap("clean", l.writer.failure)
	}
	found, err := l.removeUnlisted()
	if err != nil {
		return l.wrap("clean", err)
	}
	if len(l.segments) == 0 {
		// The directory may remain from before a failed sync. It is created again, because a second sync might not store its name.
		_ = l.options.FS.Remove(l.dir) // it may be missing, or have files of the owner
	}
	for i, s := range l.segments {
		switch {
		case !found[s.id]:
			err = l.recordDamage(s, s.Covers, fs.ErrNotExist)
		case i == len(l.segments)-1: // no other is ever appended to
			err = l.truncate(s)
		}
		if err != nil {
			return l.wrap("clean", err)
		}
	}
	return nil
}

// removeUnlisted returns the IDs of the segments whose files exist.
func (l *Log) removeUnlisted() (found map[uint64]bool, err error) {
	names, err := l.options.FS.List(l.dir)
	if errors.Is(err, fs.ErrNotExist) {
		l.writer.dirDurable = false
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	isClosed := map[uint64]bool{}
	for i, s := range l.segments {
		isClosed[s.id] = i < len(l.segments)-1
	}
	found = map[uint64]bool{}
	for _, name := range names {
		id, suffix, isOurs := parseFileName(name)
		closed, listed := isClosed[id]
		switch {
		case listed && isOurs && suffix == logSuffix:
			found[id] = true
		case isOurs && !closed: // includes the derived files of a segment that was closed only after the State
			if err := vfs.RemoveAll(l.options.FS, path.Join(l.dir, name)); err != nil {
				return nil, err
			}
		}
	}
	return found, nil
}

// truncate cuts a segment to its size. If it is shorter, a scan finds out what is lost.
func (l *Log) truncate(s *segment) error {
	file, err := l.options.FS.Open(l.fileName(s.id, logSuffix))
	if err != nil {
		return err
	}
	size, err := file.Size()
	if err == nil && size > s.size {
		err = file.Truncate(s.size)
	}
	if err := errors.Join(err, file.Close()); err != nil || size >= s.size {
		return err
	}
	_, err = l.loadIndex(&view{segment: s, layout: s.layout}, nil, true)
	return err
}
