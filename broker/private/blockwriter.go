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
		fieldPtr(parts, "dirty", &b.unsaved), fieldPtr(parts, "fcfg", &b.cfg), fieldPtr(parts, "scb", &b.onUpdate))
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
	b.subjects = b.subjects[:0]
	if err := b.extend(w, form, entries, now); err != nil {
		return 0, err
	}
	for n, subject := range b.subjects {
		signalConsumers(w.stream, subject, uint64(entries[n].Offset))
	}
	return len(b.subjects), nil
}

// extend stores entries and updates the stream's state as the server would.
func (b *blockWriter) extend(w *Writer, form Form, entries []entry.Entry, now int64) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if *w.raft != nil || *w.last != uint64(entries[0].Offset)-1 {
		return nil // the regular write path reports the error
	}
	bytes, err := b.write(w, form, entries, now)
	if err != nil {
		return err
	}
	*w.last += uint64(len(b.subjects))
	b.mu.RLock()
	handler := *b.onUpdate // a DirSyncer may replace it
	b.mu.RUnlock()
	if handler != nil {
		handler(int64(len(b.subjects)), int64(bytes), *w.last, "")
	}
	return nil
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
		b.subjects = append(b.subjects, string(subject))
		*b.each = last // also writes the buffered entries
		err := storeRaw(b.store, b.subjects[n], header, body, uint64(entries[n].Offset), w.timestamp(&entries[n], now), 0, false)
		*b.each = true
		if err != nil {
			// The store has counted entries that it could not write, and accepts no more writes. Without a saved index
			// it recounts when it is reopened.
			*b.state, *b.unsaved = before, 0
			return 0, err
		}
		if last {
			break
		}
	}
	return b.state.Bytes - before.Bytes, nil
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
