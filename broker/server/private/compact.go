package private

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats-server/v2/server/avl"
)

// Compactor removes the bytes of removed messages from the files of one stream. The server itself rewrites a block only once half of it
// is unused, and never the last one. The zero value is ready for use.
type Compactor struct {
	mu sync.Mutex // held during Compact
	// clean has the sizes of the blocks after their last rewrite. Their remaining unused bytes are tombstones.
	clean map[blockID]blockSizes
}

type blockID struct {
	store unsafe.Pointer
	index uint32
}

// blockSizes are the bytes of a block's file, and those of its messages.
type blockSizes struct{ file, messages uint64 }

// Compact rewrites the blocks of a stream and of its Raft log that have removed messages. Each blocks the stream while it is rewritten.
func (c *Compactor) Compact(ctx context.Context, s *server.Server, account, name string) error {
	stores, err := fileStoresOf(s, account, name)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	clean := map[blockID]blockSizes{}
	var errs []error
	for _, store := range stores {
		for _, at := range store.listBlocks() {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			errs = append(errs, store.compact(at, c.clean, clean))
		}
	}
	c.clean = clean
	return errors.Join(errs...)
}

// fileStoresOf returns the store of a stream, and that of its Raft log if it has one.
func fileStoresOf(s *server.Server, account, name string) ([]*fileStore, error) {
	if s == nil {
		return nil, server.ErrServerNotRunning
	}
	stream, err := StreamOf(s, account, name)
	if err != nil {
		return nil, err
	}
	messages, err := lockedField(stream.at, "store")
	if err != nil {
		return nil, err
	}
	found := []reflect.Value{messages.Elem()}
	node, err := lockedField(stream.at, "node") // a single copy has none
	if errors.Is(err, ErrUnsupported) {
		return nil, err
	}
	if err == nil {
		var wal *server.WAL // constant
		if err := fieldPtr(node.Elem().Elem(), "wal", &wal); err != nil {
			return nil, err
		}
		found = append(found, reflect.ValueOf(*wal))
	}
	stores := make([]*fileStore, len(found))
	for i, at := range found {
		if stores[i], err = newFileStore(at); err != nil {
			return nil, err
		}
	}
	return stores, nil
}

// fileStore points to the fields of the server's type of that name.
type fileStore struct {
	at     reflect.Value
	closed *atomic.Bool
	mu     *sync.RWMutex // guards the fields below
	blocks reflect.Value
	last   reflect.Value
	dirty  *int // the index is written again if it is not 0
}

func newFileStore(at reflect.Value) (*fileStore, error) {
	v := at.Elem()
	fs := &fileStore{at: at, blocks: field(v, "blks"), last: field(v, "lmb")}
	if fs.blocks.Kind() != reflect.Slice || fs.last.Kind() != reflect.Pointer {
		return nil, fmt.Errorf("%w: a %s has no blocks", ErrUnsupported, at.Type())
	}
	return fs, errors.Join(fieldPtr(v, "closed", &fs.closed), fieldPtr(v, "mu", &fs.mu), fieldPtr(v, "dirty", &fs.dirty))
}

func (fs *fileStore) listBlocks() []reflect.Value {
	pollRLock(fs.mu)
	defer fs.mu.RUnlock()
	blocks := make([]reflect.Value, fs.blocks.Len())
	for i := range blocks {
		blocks[i] = fs.blocks.Index(i).Elem().Addr() // a copy of the pointer
	}
	return blocks
}

// compact rewrites a block unless it has the sizes in wasClean. It adds the block to clean if it has no removed messages afterwards.
func (fs *fileStore) compact(at reflect.Value, wasClean, clean map[blockID]blockSizes) error {
	b, err := newBlock(at)
	if err != nil {
		return err
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	b.mu.Lock()
	defer b.mu.Unlock()
	if fs.closed.Load() || *b.closed || *b.file == "" { // it has been removed since it was listed
		return nil
	}
	if err := loadBlockSize(b.at); err != nil {
		return err
	}
	id := blockID{fs.at.UnsafePointer(), *b.index}
	switch {
	case *b.fileBytes <= *b.messageBytes:
		return nil
	case wasClean[id] == b.sizes():
		clean[id] = b.sizes()
		return nil
	case fs.last.UnsafePointer() == b.at && !b.endsWithMessage():
		return nil // the stream would forget its last sequence; a mirror skips sequences only right before a message
	}
	if _, err := flushBlock(b.at); err != nil {
		return err
	}
	if err := compactBlock(b.at, 0, nil); err != nil {
		return fmt.Errorf("rewrite %s: %w", *b.file, err)
	}
	clear(b.lastChecksum[:]) // the server reads it from the new file
	*fs.dirty++
	clean[id] = b.sizes()
	return nil
}

// block points to the fields of the server's msgBlock.
type block struct {
	at                      unsafe.Pointer
	mu                      *sync.RWMutex // guards the fields below
	index                   *uint32
	file                    *string
	closed                  *bool
	fileBytes, messageBytes *uint64
	lastSeq                 *uint64
	removed                 *avl.SequenceSet
	lastChecksum            *[8]byte
}

func newBlock(at reflect.Value) (*block, error) {
	v := at.Elem()
	last := field(v, "last")
	if last.Kind() != reflect.Struct {
		return nil, fmt.Errorf("%w: a %s has no last message", ErrUnsupported, at.Type())
	}
	b := &block{at: at.UnsafePointer()}
	return b, errors.Join(
		fieldPtr(v, "mu", &b.mu), fieldPtr(v, "index", &b.index), fieldPtr(v, "mfn", &b.file), fieldPtr(v, "closed", &b.closed),
		fieldPtr(v, "rbytes", &b.fileBytes), fieldPtr(v, "bytes", &b.messageBytes), fieldPtr(last, "seq", &b.lastSeq),
		fieldPtr(v, "dmap", &b.removed), fieldPtr(v, "lchk", &b.lastChecksum),
	)
}

func (b *block) sizes() blockSizes { return blockSizes{file: *b.fileBytes, messages: *b.messageBytes} }

func (b *block) endsWithMessage() bool {
	return *b.messageBytes > 0 && !b.removed.Exists(atomic.LoadUint64(b.lastSeq))
}
