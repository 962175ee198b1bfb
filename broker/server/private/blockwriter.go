package private

import (
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo/entry"
)

// A store makes one write per message, which dominates the cost of catching up a replica. A blockWriter batches the
// writes and holds the store's lock until they are done, so that no reader or index sees an entry that a crash could
// still lose.

// blockWriter writes batches to the file store of a single-copy stream.
type blockWriter struct {
	store unsafe.Pointer
	added int // maximum storage overhead per entry, in bytes

	mu       *sync.RWMutex // the store's; guards the fields below; acquired after the stream's
	each     *bool         // the store writes each message immediately
	state    *server.StreamState
	unsaved  *int // changes since the store's index was written
	cfg      *server.FileStoreConfig
	stream   *server.FileStreamInfo
	onUpdate *server.StorageUpdateHandler
	newest   *unsafe.Pointer // the active block
	size     uintptr         // offset of the size field in a block
	subjects []string        // reused buffer: subjects of the stored entries
}

func blockWriterOf(store server.StreamStore, added int) (*blockWriter, error) {
	v := reflect.ValueOf(store)
	if v.Kind() != reflect.Pointer || v.Type().String() != "*server.fileStore" {
		return nil, fmt.Errorf("%w: %s is not a file store", ErrUnsupported, v.Type())
	}
	b, parts := &blockWriter{store: v.UnsafePointer(), added: added}, v.Elem()
	err := errors.Join(fieldPtr(parts, "mu", &b.mu), fieldPtr(parts, "fip", &b.each), fieldPtr(parts, "state", &b.state),
		fieldPtr(parts, "dirty", &b.unsaved), fieldPtr(parts, "fcfg", &b.cfg), fieldPtr(parts, "cfg", &b.stream), fieldPtr(parts, "scb", &b.onUpdate))
	if err != nil {
		return nil, err
	}
	block := parts.FieldByName("lmb")
	if !block.IsValid() || block.Kind() != reflect.Pointer || block.Type().Elem().Kind() != reflect.Struct {
		return nil, fmt.Errorf("%w: field lmb not found", ErrUnsupported)
	}
	size, ok := block.Type().Elem().FieldByName("rbytes")
	if !ok || size.Type.Kind() != reflect.Uint64 {
		return nil, fmt.Errorf("%w: field rbytes not found", ErrUnsupported)
	}
	b.newest, b.size = (*unsafe.Pointer)(block.Addr().UnsafePointer()), size.Offset
	return b, nil
}

// append stores as many entries as fit into the active block and returns their number. They are written when it
// returns. After an error none of them is stored.
func (b *blockWriter) append(w *Writer, form Form, entries []entry.Entry, now int64) (int, error) {
	if b == nil || len(entries) == 0 {
		return 0, nil
	}
	w.mu.Lock()
	n, err := b.extend(w, form, entries, now)
	w.mu.Unlock()
	if n > 0 {
		b.signal(w, entries)
	}
	return n, err
}

// signal notifies consumers of the entries that extend has stored.
func (b *blockWriter) signal(w *Writer, entries []entry.Entry) {
	for n, subject := range b.subjects {
		signalConsumers(w.stream, subject, uint64(entries[n].Offset))
	}
}

// extend stores entries, updates the stream's state as the server would, and returns their number. The caller must hold
// w.mu.
func (b *blockWriter) extend(w *Writer, form Form, entries []entry.Entry, now int64) (int, error) {
	if *w.raft != nil || *w.last != uint64(entries[0].Offset)-1 {
		return 0, nil // the regular write path reports the error
	}
	b.subjects = b.subjects[:0]
	bytes, err := b.write(w, form, entries, now)
	if err != nil {
		return 0, err
	}
	*w.last += uint64(len(b.subjects))
	b.mu.RLock()
	handler := *b.onUpdate // hookOf may replace it
	b.mu.RUnlock()
	if handler != nil {
		handler(int64(len(b.subjects)), int64(bytes), *w.last, "")
	}
	return len(b.subjects), nil
}

// write stores entries and records their subjects in b.subjects.
func (b *blockWriter) write(w *Writer, form Form, entries []entry.Entry, now int64) (bytes uint64, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := *b.state
	for n := range entries {
		space := b.space() - b.maxSize(&entries[n])
		if space < 0 {
			break // only for the first entry: each later one is known to fit
		}
		last := n+1 == len(entries) || b.maxSize(&entries[n+1]) > space
		subject, header, body := form.Stored(&entries[n])
		if n > 0 && b.subjects[n-1] == string(subject) {
			b.subjects = append(b.subjects, b.subjects[n-1])
		} else {
			b.subjects = append(b.subjects, string(subject))
		}
		offset, at := uint64(entries[n].Offset), w.timestamp(&entries[n], now)
		if last { // also writes the buffered entries, syncs if the store's policy says so, and applies retention
			err = storeRaw(b.store, b.subjects[n], header, body, offset, at, 0, false)
		} else {
			err = b.buffer(b.subjects[n], header, body, offset, at)
		}
		if err != nil && b.state.LastSeq != offset { // otherwise only retention has failed, which the store reports
			// The store has counted entries that it could not write, and accepts no more writes. Without a saved index
			// it recounts when it is reopened.
			*b.state, *b.unsaved = before, 0
			return 0, err
		}
		bytes += recordSize(len(subject), len(header), len(body))
		if last {
			break
		}
	}
	return bytes, nil
}

// buffer stores a message without writing it. It suspends retention, for which the store would release its lock.
func (b *blockWriter) buffer(subject string, header, body []byte, offset uint64, at int64) error {
	discard := b.stream.Discard
	*b.each, b.stream.Discard = false, server.DiscardNew
	defer func() { *b.each, b.stream.Discard = true, discard }()
	return storeRaw(b.store, subject, header, body, offset, at, 0, false)
}

// space returns the free bytes in the active block. The caller must hold b.mu.
func (b *blockWriter) space() int {
	if *b.newest == nil {
		return 0
	}
	return int(b.cfg.BlockSize) - int(atomic.LoadUint64((*uint64)(unsafe.Add(*b.newest, b.size))))
}

// maxSize returns an upper bound on an entry's stored size.
func (b *blockWriter) maxSize(e *entry.Entry) int { return e.Size() + len(e.Subject) + b.added }
