package wal

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"syscall"

	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/vfs"
)

// Recovered is the content of a WAL after a position.
type Recovered struct {
	// HardState is never nil. Its commit index is at least the position's, and at most the last entry's.
	HardState *raftpb.HardState
	// Entries are consecutive, and begin right after the position.
	Entries []*raftpb.Entry
	// Torn is set if bytes of an incomplete write were discarded, or if entries before a MarkAcknowledged are missing. Every Open
	// reports that until the next write or Cut, so a crash cannot hide it.
	Torn bool
}

// Open replays the log after the manifest's position, and makes what it returns durable. The manifest must be durable before the
// first Save or Release. Open needs free space for the records that it does not know to be synced.
//
// If acknowledged records may be lost, Open changes nothing and returns a [*LossError]. After any other error, it may be called again.
func Open(o Options, after Position) (*WAL, Recovered, error) {
	r := recovery{options: o, replay: replay{after: after}}
	if err := r.read(); err != nil {
		return nil, Recovered{}, fmt.Errorf("read the WAL in %s: %w", o.Dir, err)
	}
	r.replayFiles()
	if r.loss != nil {
		r.loss.Salvaged = r.entries
		return nil, Recovered{}, r.loss
	}

	w := newWAL(o, r.salt, after)
	w.last = r.last
	w.hard = r.hard
	for _, f := range r.files {
		if f.number < r.next.number {
			w.files = append(w.files, fileIndex{f.number, f.start.last.Index})
		}
	}
	if err := w.startFile(r.next.number, r.next.start, r.next.tail, r.torn); err != nil {
		w.fail(err)
		return nil, Recovered{}, w.Close()
	}
	hs := &raftpb.HardState{Term: new(r.hard.term), Vote: new(r.hard.vote), Commit: new(max(r.hard.commit, after.Index))}
	return w, Recovered{HardState: hs, Entries: r.entries, Torn: r.torn}, nil
}

// recovery reads a WAL without changing it. It continues after a loss, to salvage entries.
type recovery struct {
	options Options
	salt    salt      // from the mark, or else from the newest valid file
	mark    mark      // zero if it is invalid
	files   []logFile // those that replay needs, ascending
	loss    *LossError
	next    nextFile
	torn    bool
	replay
}

type logFile struct {
	number uint64
	data   []byte
	start  *fileStart // nil if the first record is invalid
}

// nextFile is the file in which the WAL continues.
//
// After a kill or a failed sync, the newest file can have records that are readable, but not on the disk, and a sync might not
// store them. So the next file gets a copy of this tail.
type nextFile struct {
	number uint64
	start  fileStart
	tail   []record
}

func (r *recovery) lose(file string, offset int64, reason string) {
	if r.loss == nil {
		r.loss = &LossError{File: file, Offset: offset, Reason: reason}
	}
}

// read reads the mark, and the log files from the newest one back to the one that begins at or before the position.
func (r *recovery) read() error {
	o := r.options
	names, err := o.FS.List(o.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		r.lose(o.Dir, 0, "the directory is missing")
		return nil
	}
	if err != nil {
		return err
	}
	if err := r.readMark(); err != nil {
		return err
	}

	expected := max(r.mark.number, 1) // the newest file may have a higher number, but no other
	for _, name := range slices.Backward(names) {
		number, ok := parseName(name)
		if !ok || path.Join(o.Dir, name) != o.logPath(number) {
			continue
		}
		if number < expected {
			r.lose(o.logPath(expected), 0, "the file is missing")
		}
		f, err := r.readFile(number)
		if err != nil {
			return err
		}
		r.files = slices.Insert(r.files, 0, f)
		if f.start != nil && f.start.last.Index <= r.after.Index {
			return nil
		}
		expected = number - 1
	}
	r.lose(o.Dir, 0, fmt.Sprintf("no file has the entries from index %d on", r.after.Index+1))
	return nil
}

func (r *recovery) readMark() error {
	o := r.options
	data, err := vfs.ReadFile(o.FS, o.markPath())
	if errors.Is(err, fs.ErrNotExist) {
		r.lose(o.markPath(), 0, "the file is missing")
		return nil
	}
	if err != nil {
		return err
	}
	// An invalid mark is no loss, because a crash can interrupt its write.
	if first, s, err := decodeFirst(data, o.ID, markNumber, kindMark); err == nil {
		r.mark = decodeMark(first)
		r.salt = s
	}
	return nil
}

func (r *recovery) readFile(number uint64) (logFile, error) {
	name := r.options.logPath(number)
	data, err := vfs.ReadFile(r.options.FS, name)
	if err != nil && number == r.mark.number {
		data, err = r.readAroundBadTail(name, err)
	}
	if err != nil {
		return logFile{}, err
	}
	f := logFile{number: number, data: data}
	first, s, err := decodeFirst(data, r.options.ID, number, kindStart)
	switch {
	case errors.Is(err, ErrVersion):
		return logFile{}, fmt.Errorf("%s: %w", name, err)
	case err != nil:
		r.lose(name, 0, "the first record is corrupt, or belongs to another member")
	case r.salt != salt{} && r.salt != s:
		r.lose(name, 0, "the file belongs to another WAL")
	default:
		r.salt = s
		f.start = new(decodeFileStart(first))
	}
	return f, nil
}

// readAroundBadTail reads a file of which only pages after the synced mark are unreadable, and otherwise returns cause. After a failed
// writeback, ext4 can fail every read of the pages that it has lost, so another attempt would never succeed. That is a loss, and
// not a torn write, because the mark may be outdated.
func (r *recovery) readAroundBadTail(name string, cause error) ([]byte, error) {
	const pageSize = 4096
	file, err := r.options.FS.Open(name)
	if err != nil {
		return nil, cause
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return nil, cause
	}
	data := make([]byte, size)
	bad := int64(-1)
	for offset := int64(0); offset < size; offset += pageSize {
		page := data[offset:min(offset+pageSize, size)]
		_, err := file.ReadAt(page, offset)
		switch {
		case err == nil:
		case offset < r.mark.size || !errors.Is(err, syscall.EIO):
			return nil, cause
		case bad < 0:
			bad = offset
		}
	}
	if bad < 0 {
		return nil, cause
	}
	r.lose(name, bad, "the disk cannot read the end of the file, which may have been synced")
	return data, nil
}

func (r *recovery) replayFiles() {
	if r.salt == (salt{}) {
		r.lose(r.options.Dir, 0, "no file is valid")
		return
	}
	for i, f := range r.files {
		s := newCodec(r.options.ID, r.salt, f.number).scan(f.data)
		if f.number == r.mark.number {
			s.synced = max(s.synced, r.mark.size)
		}
		later := r.files[i+1:]
		switch {
		case len(later) == 0 && f.number >= r.mark.number:
			r.replayNewest(f, s)
		case len(later) > 0 && later[0].number == f.number+1 && later[0].start != nil:
			r.replayPrefix(f, s, later[0].start.previousSize)
		default:
			// The file's size is lost with its successor. Records after a torn write were discarded, and must not be salvaged.
			r.replayPrefix(f, s, max(s.invalid, s.synced))
		}
	}
	if index := r.firstMissing(); index != 0 {
		r.lose(r.options.Dir, 0, fmt.Sprintf("the entry with index %d is missing", index))
	}
}

// replayPrefix replays the first size bytes of a file, which must all be valid.
func (r *recovery) replayPrefix(f logFile, s scan, size int64) {
	if s.invalid < size {
		r.lose(r.options.logPath(f.number), s.invalid, s.err.Error()+", although it was synced")
	}
	records, _ := splitAt(s.records, size)
	r.apply(records)
}

// replayNewest replays the newest file, which alone may end with a torn write, and determines the next file.
func (r *recovery) replayNewest(f logFile, s scan) {
	r.replayPrefix(f, s, s.synced)
	if s.err != errTorn {
		r.lose(r.options.logPath(f.number), s.invalid, s.err.Error()+", and may have been synced")
	}
	_, tail := splitAt(s.records, s.synced)
	if r.loss != nil {
		r.apply(tail)
		return
	}

	tail, _ = splitAt(tail, s.invalid)
	lostAcknowledged := f.number == r.mark.number && s.invalid < r.mark.acknowledged
	r.torn = lostAcknowledged || len(bytes.TrimRight(f.data[s.invalid:], "\x00")) > 0
	if s.synced == 0 {
		// Not even the file's name is known to be durable, so the next file takes that name.
		r.next = nextFile{f.number, *f.start, tail[1:]}
	} else {
		r.next = nextFile{f.number + 1, fileStart{previousSize: s.synced, last: r.last, hard: r.hard}, tail}
	}
	r.apply(tail)
}

// splitAt separates the records that begin before an offset from the others.
func splitAt(records []record, offset int64) (before, rest []record) {
	i := slices.IndexFunc(records, func(r record) bool { return r.offset >= offset })
	if i < 0 {
		return records, nil
	}
	return records[:i], records[i:]
}
