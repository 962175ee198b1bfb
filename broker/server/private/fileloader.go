package private

import (
	"errors"
	"io"
	"os"
	"slices"
	"unsafe"
)

// fileChunk is the number of bytes that a FileLoader reads at a time. It grows for a record of up to maxChunk bytes.
const fileChunk, maxChunk = 256 << 10, 9 << 20

var errInvalidRecord = errors.New("the record is corrupt, incomplete or compressed")

// FileLoader loads messages in ascending order from the block files, one chunk at a time. The server would instead load each
// block of up to 8 MiB into a pooled buffer, so that a slow scan keeps several such buffers in memory for as long as it runs.
//
// A FileLoader keeps no file open. It is not safe for concurrent use. A nil FileLoader loads nothing.
type FileLoader struct {
	store *Store
	chunk []byte

	stored   uint64 // the store's last message, when it was last read
	block    *block // nil before the first Load
	codec    codec
	position int64  // of the next record in the block's file
	unread   []byte // the part of chunk that begins at position
	failed   bool   // the rest of the block must be loaded from the store
}

// NewFileLoader returns a FileLoader for the store's files.
func NewFileLoader(s *Store) *FileLoader {
	return &FileLoader{store: s, chunk: make([]byte, fileChunk)}
}

// Load loads the message at seq into m, and reports whether it succeeded. Otherwise the caller must ask the store, because
// the message may be deleted, corrupt, compressed or not yet written to the file.
func (l *FileLoader) Load(seq uint64, m *Message) bool {
	if l == nil || !l.isStored(seq) || !l.selectBlock(seq) || !l.holds(seq) {
		return false
	}
	r, err := l.next()
	for err == nil && (!r.isMessage() || r.seq < seq) {
		r, err = l.next()
	}
	if err != nil || r.seq != seq {
		l.failed = true
		return false
	}
	r.copyTo(m)
	if seq < l.block.last.load() {
		return true
	}
	// Corrupt bytes after the last message can make the server reject the whole file, which the caller must find out.
	for err == nil {
		_, err = l.next()
	}
	return err == io.EOF
}

// isStored reports whether the store has reached seq. After a failed fsync, a block and its file are ahead of the store.
func (l *FileLoader) isStored(seq uint64) bool {
	if seq > l.stored {
		l.store.mu.RLock()
		l.stored = l.store.state.LastSeq
		l.store.mu.RUnlock()
	}
	return seq <= l.stored
}

// selectBlock advances to the block of seq, and reports whether its file can be used.
func (l *FileLoader) selectBlock(seq uint64) bool {
	if l.block != nil && seq <= l.block.last.load() {
		return !l.failed
	}
	s := l.store
	s.mu.RLock()
	defer s.mu.RUnlock()
	i := s.search(seq)
	if i == len(*s.blocks) {
		return false
	}
	l.block = s.block(i)
	l.codec = codecOf(s.files.stream(), l.block.number)
	l.position = 0
	l.unread = nil
	l.failed = !l.block.consistent()
	return !l.failed
}

// holds reports whether the current block has the message at seq. The record of a deleted message stays in the file.
func (l *FileLoader) holds(seq uint64) bool {
	b := l.block
	b.mu.RLock()
	defer b.mu.RUnlock()
	return !*b.closed && seq >= b.first.load() && !b.deleted.Exists(seq)
}

// next returns the file's next record, which is valid until the next call, or io.EOF.
func (l *FileLoader) next() (record, error) {
	if len(l.unread) < minRecord || lengthOf(l.unread) > len(l.unread) {
		if err := l.readChunk(); err != nil {
			return record{}, err
		}
	}
	if len(l.unread) < minRecord {
		return record{}, errInvalidRecord
	}
	if length := lengthOf(l.unread); length > len(l.chunk) && length <= maxChunk {
		l.chunk = make([]byte, length+length/8)
		if err := l.readChunk(); err != nil || len(l.unread) < length {
			return record{}, errInvalidRecord
		}
	}
	r, length := l.codec.recordAt(l.unread)
	if length == 0 {
		return record{}, errInvalidRecord
	}
	l.unread = l.unread[length:]
	l.position += int64(length)
	return r, nil
}

func (l *FileLoader) readChunk() error {
	file, err := os.Open(blockPath(l.store.files.msgs(), l.block.number))
	if err != nil {
		return err
	}
	defer file.Close()
	n, err := file.ReadAt(l.chunk, l.position)
	l.unread = l.chunk[:n]
	if n > 0 && err == io.EOF {
		return nil
	}
	return err
}

// copyTo copies a message's record into m.Buffer, which it reallocates if that is too short.
func (r *record) copyTo(m *Message) {
	bodyStart := len(r.header)
	bodyEnd := bodyStart + len(r.body)
	m.Buffer = slices.Grow(m.Buffer[:0], bodyEnd+len(r.subject))
	m.Buffer = append(m.Buffer, r.header...)
	m.Buffer = append(m.Buffer, r.body...)
	m.Buffer = append(m.Buffer, r.subject...)
	m.Header = m.Buffer[:bodyStart:bodyStart]
	m.Body = m.Buffer[bodyStart:bodyEnd:bodyEnd]
	m.Subject = unsafe.String(unsafe.SliceData(m.Buffer[bodyEnd:]), len(r.subject))
	m.Sequence = r.seq
	m.Time = r.time
}
