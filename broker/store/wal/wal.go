package wal

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"path"

	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/vfs"
)

const (
	defaultFileBytes = 16 << 20

	// A sync is faster if the file has not grown, since it writes no metadata. So a write of at most smallWrite bytes that extends
	// the file adds zeroPadding bytes of zeros. For larger writes, writing each byte twice costs more than it saves.
	smallWrite  = 8 << 10
	zeroPadding = 64 << 10

	// maxIdleBuffer is the size of the largest write buffer that is kept for the next file.
	maxIdleBuffer = 4 << 20
)

// Options identifies a WAL.
type Options struct {
	FS vfs.FS
	// Dir holds nothing but the WAL. Its parent must exist.
	Dir string
	// ID is the member's ID. The files of another ID are not valid.
	ID uint64
	// FileBytes is the size at which Save begins a new file. The default is 16 MiB.
	FileBytes int64
}

// Position identifies an entry.
type Position struct{ Index, Term uint64 }

// WAL is a write-ahead log that is open for writing.
type WAL struct {
	options Options
	err     error // fails all later calls

	files    []fileIndex // ascending; the last one is being written
	file     vfs.File
	fileSize int64   // including the zeros after the records
	empty    bool    // the file has only its first record
	records  encoder // its offset is the end of the written records, and its buffer is empty between calls

	markFile vfs.File
	marks    encoder

	last        Position
	hard        hardState
	hardWritten bool
	// applied is the index that Create or Open was given. It is committed, even if a crash kept the hard state from saying so.
	applied uint64
}

// fileIndex is the number of a log file, and the index of the log's last entry when the file began.
type fileIndex struct{ number, index uint64 }

// Create removes any WAL in the directory, and durably starts an empty one after a position. Call it again after a crash or an
// error. Until it has succeeded, Open finds the old WAL, the new one, or a loss.
func Create(o Options, after Position, hs *raftpb.HardState) (*WAL, error) {
	var s salt
	rand.Read(s[:])
	s[0] |= 0x81 // no single flipped bit makes it zero
	w := newWAL(o, s, after)
	if err := w.create(fileStart{last: after, hard: hardStateOf(hs)}); err != nil {
		w.fail(err)
		return nil, w.Close()
	}
	return w, nil
}

func newWAL(o Options, s salt, after Position) *WAL {
	o.FileBytes = cmp.Or(o.FileBytes, defaultFileBytes)
	return &WAL{options: o, marks: encoder{codec: newCodec(o.ID, s, markNumber)}, applied: after.Index, hardWritten: true}
}

// create makes the mark's name durable before any log file exists, so Open never has to.
func (w *WAL) create(start fileStart) error {
	o := w.options
	if err := vfs.RemoveAll(o.FS, o.Dir); err != nil {
		return err
	}
	if err := vfs.EnsureDir(o.FS, o.Dir); err != nil {
		return err
	}
	if err := vfs.Replace(o.FS, o.markPath(), nil); err != nil {
		return err
	}
	w.last = start.last
	w.hard = start.hard
	return w.startFile(1, start, nil, false)
}

// Save appends entries and then the hard state, in one write. Neither is durable before Sync. A nil or empty hard state leaves it
// unchanged. A hard state without entries stays in memory until the next write or Sync.
//
// The entries must be consecutive. Save does not retain its arguments.
func (w *WAL) Save(hs *raftpb.HardState, entries []*raftpb.Entry) error {
	if w.err != nil {
		return w.err
	}
	// Cut before taking the hard state, which must not be written before the entries that it commits.
	if len(entries) > 0 && w.records.offset >= w.options.FileBytes {
		if err := w.Cut(); err != nil {
			return err
		}
	}
	if hard := hardStateOf(hs); hard != (hardState{}) && hard != w.hard {
		w.hard = hard
		w.hardWritten = false
	}
	if len(entries) == 0 {
		return nil
	}

	commit := max(w.hard.commit, w.applied)
	for _, entry := range entries {
		if len(entry.Data) > maxDataSize {
			return w.fail(ErrTooLarge)
		}
		w.last = Position{entry.GetIndex(), entry.GetTerm()}
		w.records.add(kindEntry, entry.Data, w.last.Index, w.last.Term, uint64(entry.GetType()), commit)
	}
	return w.fail(w.write())
}

// write writes the buffered records, followed by the hard state if it has changed.
func (w *WAL) write() error {
	e := &w.records
	if !w.hardWritten {
		w.hard.encode(e)
		w.hardWritten = true
	}
	size := int64(len(e.buffer))
	if size == 0 {
		return nil
	}
	if e.offset+size > w.fileSize && size <= smallWrite {
		e.buffer = append(e.buffer, make([]byte, min(zeroPadding, w.options.FileBytes/4))...)
	}
	if _, err := w.file.WriteAt(e.buffer, e.offset); err != nil {
		return err
	}
	w.fileSize = max(w.fileSize, e.offset+int64(len(e.buffer)))
	w.empty = false
	e.offset += size
	e.buffer = e.buffer[:0]
	return nil
}

// Sync makes everything durable that has been saved. It does no I/O if that is so already.
func (w *WAL) Sync() error {
	if w.err != nil {
		return w.err
	}
	if err := w.write(); err != nil {
		return w.fail(err)
	}
	if w.records.synced == w.records.offset {
		return nil
	}
	if err := w.file.Sync(); err != nil {
		return w.fail(err)
	}
	return w.fail(w.markSynced())
}

// markSynced records that the current file is durable, in the mark and in all later records.
func (w *WAL) markSynced() error {
	w.records.synced = w.records.offset
	return w.writeMark()
}

// MarkAcknowledged must precede an acknowledgement of saved entries that does not wait for Sync. If their writeback fails, the kernel
// may discard them without a trace, and the process may be gone before it can record that. Open then reports them as a torn write.
func (w *WAL) MarkAcknowledged() error {
	if w.err != nil {
		return w.err
	}
	return w.fail(w.writeMark())
}

func (w *WAL) writeMark() error {
	w.marks.buffer = w.marks.buffer[:0]
	mark{w.fileNumber(), w.records.synced, w.records.offset}.encode(&w.marks)
	_, err := w.markFile.WriteAt(w.marks.buffer, 0)
	return err
}

func (w *WAL) fileNumber() uint64 { return w.files[len(w.files)-1].number }

// Files returns the numbers of the oldest file that has not been released, and of the current one.
func (w *WAL) Files() (oldest, newest uint64) { return w.files[0].number, w.fileNumber() }

// Cut syncs, and directs later records to a new file, so that Release can remove the earlier ones.
func (w *WAL) Cut() error {
	if err := w.Sync(); err != nil || w.empty {
		return err
	}
	err := closeFile(&w.file)
	if err == nil {
		start := fileStart{previousSize: w.records.offset, last: w.last, hard: w.hard}
		err = w.startFile(w.fileNumber()+1, start, nil, false)
	}
	return w.fail(err)
}

// startFile creates or replaces a log file, with copies of the records in tail, and makes it the current one. The order matters:
//
//  1. Write and sync the file under a temporary name. A log file's first record is therefore never torn.
//  2. Rename it, and sync the directory. After a crash here, the name may be visible without being durable. Neither the mark nor
//     a record says that any of the file is synced, so the next Open replaces it.
//  3. Write and sync the mark. From now on, Open notices if the file is missing.
func (w *WAL) startFile(number uint64, start fileStart, tail []record, torn bool) error {
	o := w.options
	e := encoder{codec: newCodec(o.ID, w.marks.salt, number)}
	if cap(w.records.buffer) <= maxIdleBuffer {
		e.buffer = w.records.buffer
	}
	start.encode(&e)
	for _, r := range tail {
		e.add(r.kind, r.payload)
	}
	e.offset = int64(len(e.buffer))
	if torn { // it ends with a torn record too, until the next one overwrites that
		e.buffer = append(e.buffer, e.salt[0])
	}
	if err := vfs.Replace(o.FS, o.logPath(number), e.buffer); err != nil {
		return err
	}
	e.buffer = e.buffer[:0]
	w.records = e
	w.fileSize = e.offset
	w.empty = len(tail) == 0
	w.files = append(w.files, fileIndex{number, start.last.Index})

	var err error
	if w.file, err = o.FS.Open(o.logPath(number)); err != nil {
		return err
	}
	if w.markFile == nil {
		if w.markFile, err = o.FS.Open(o.markPath()); err != nil {
			return err
		}
	}
	if err := w.markSynced(); err != nil {
		return err
	}
	return w.markFile.Sync()
}

// Release removes the oldest files, as far as their entries are at or below index, or have been replaced. Afterwards, Open must not
// be given a lower index.
//
// The removals are not synced. Open does not read a file that reappears after a power failure, and the next Release removes it.
func (w *WAL) Release(index uint64) error {
	if w.err != nil {
		return w.err
	}
	first := len(w.files) - 1
	for first >= 0 && w.files[first].index > index {
		first--
	}
	if first < 0 {
		return nil
	}
	w.files = w.files[first:]
	return w.fail(w.removeBefore(w.files[0].number))
}

func (w *WAL) removeBefore(first uint64) error {
	o := w.options
	names, err := o.FS.List(o.Dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if number, ok := parseName(name); ok && number < first {
			if err := o.FS.Remove(path.Join(o.Dir, name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// Close syncs and closes the WAL. After a failure, it only closes the files and returns that failure. A second call returns nil.
func (w *WAL) Close() error {
	if w.err == ErrClosed {
		return nil
	}
	if w.Sync() == nil {
		w.fail(w.markFile.Sync())
	}
	err := w.fail(errors.Join(closeFile(&w.file), closeFile(&w.markFile)))
	w.err = ErrClosed
	return err
}

// closeFile closes *f unless it is nil, and sets it to nil.
func closeFile(f *vfs.File) error {
	if *f == nil {
		return nil
	}
	err := (*f).Close()
	*f = nil
	return err
}

// fail records err, unless it is nil or the WAL has failed before. It returns the first failure, or nil.
func (w *WAL) fail(err error) error {
	if err != nil && w.err == nil {
		w.err = fmt.Errorf("write the WAL in %s: %w", w.options.Dir, err)
	}
	return w.err
}
