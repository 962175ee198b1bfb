package private

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"reflect"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats-server/v2/server/avl"
	"github.com/nats-io/nats-server/v2/server/stree"

	"geomq/geo"
	"geomq/internal/sys"
)

// Store gives access to the blocks of a running file store.
type Store struct {
	server.StreamStore
	at        unsafe.Pointer
	files     Files
	blockType reflect.Type

	mu       *sync.RWMutex // the store's; guards the fields below; acquired before a block's
	state    *server.StreamState
	cfg      *server.FileStoreConfig
	stream   *server.FileStreamInfo
	blocks   *[]unsafe.Pointer // ascending; the last one is being written
	byNumber reflect.Value
	lost     **server.LostStreamData // messages that the server has found to be gone
	unsaved  *int
	onUpdate *server.StorageUpdateHandler
	subjects subjectIndex
	length   *int // of all subjects
	closed   *atomic.Bool
}

// OpenStore returns the Store of a file store. The error wraps ErrUnsupported.
func OpenStore(store server.StreamStore) (*Store, error) {
	v := reflect.ValueOf(store)
	if v.Kind() != reflect.Pointer || v.Type().String() != "*server.fileStore" {
		return nil, fmt.Errorf("%w: %s is not a file store", ErrUnsupported, v.Type())
	}
	parts := v.Elem()
	s := &Store{StreamStore: store, at: v.UnsafePointer(), byNumber: field(parts, "bim")}
	err := errors.Join(fieldPtr(parts, "mu", &s.mu), fieldPtr(parts, "state", &s.state), fieldPtr(parts, "fcfg", &s.cfg),
		fieldPtr(parts, "cfg", &s.stream), fieldPtr(parts, "ld", &s.lost), fieldPtr(parts, "dirty", &s.unsaved),
		fieldPtr(parts, "scb", &s.onUpdate), fieldPtr(parts, "tsl", &s.length), fieldPtr(parts, "closed", &s.closed), checkBlockLayout(parts.Type()))
	if err != nil {
		return nil, err
	}
	blocks := field(parts, "blks")
	s.blockType, s.blocks = blocks.Type().Elem().Elem(), (*[]unsafe.Pointer)(blocks.Addr().UnsafePointer())
	s.subjects = subjectIndex{field(parts, "psim")}
	s.files = Files(s.cfg.StoreDir) // never changes
	return s, nil
}

// blockLayout caches the result of checkBlockLayout.
var blockLayout struct {
	template *block // of an unused block, for the offsets of its fields
	sync.Once
	err error
}

// checkBlockLayout checks the fields of a file store whose types are unexported.
func checkBlockLayout(store reflect.Type) error {
	blockLayout.Do(func() {
		blocks, _ := store.FieldByName("blks")
		numbers, _ := store.FieldByName("bim")
		subjects, _ := store.FieldByName("psim")
		blockLayout.err = fmt.Errorf("%w: a file store's blocks or subjects have an unexpected layout", ErrUnsupported)
		if fmt.Sprint(blocks.Type, numbers.Type) != "[]*server.msgBlock map[uint32]*server.msgBlock" || subjects.Type == nil || !isSubjectIndex(subjects.Type) {
			return
		}
		blockLayout.template, blockLayout.err = blockOf(reflect.New(blocks.Type.Elem().Elem()))
	})
	return blockLayout.err
}

// block is a block of a running store.
type block struct {
	at     unsafe.Pointer
	number uint32
	index  *uint32 // the address of number; set only in blockLayout.template

	mu          *sync.RWMutex // guards the fields below
	first, last *messageID
	messages    *uint64
	bytes       *uint64
	deleted     *avl.SequenceSet
	closed      *bool
	unsynced    *bool
	file        **os.File                               // nil unless the block was written recently
	subjects    **stree.SubjectTree[server.SimpleState] // nil unless they are in memory
}

type messageID struct {
	seq  uint64 `server:"seq"` // written atomically
	time int64  `server:"ts"`
}

func blockOf(v reflect.Value) (*block, error) {
	b, parts := &block{at: v.UnsafePointer()}, v.Elem()
	err := errors.Join(fieldPtr(parts, "index", &b.index), fieldPtr(parts, "mu", &b.mu), fieldPtr(parts, "msgs", &b.messages),
		fieldPtr(parts, "bytes", &b.bytes), fieldPtr(parts, "dmap", &b.deleted), fieldPtr(parts, "closed", &b.closed),
		fieldPtr(parts, "fss", &b.subjects), fieldPtr(parts, "mfd", &b.file),
		fieldPtr(parts, "needSync", &b.unsynced))
	for name, id := range map[string]**messageID{"first": &b.first, "last": &b.last} {
		f := field(parts, name)
		if err != nil || !f.IsValid() || !sameLayout(f.Type(), reflect.TypeFor[messageID]()) {
			return nil, errors.Join(err, fmt.Errorf("%w: a block has no field %s of the expected type", ErrUnsupported, name))
		}
		*id = (*messageID)(f.Addr().UnsafePointer())
	}
	return b, nil
}

func (id *messageID) load() uint64 { return atomic.LoadUint64(&id.seq) }

func (id *messageID) set(seq uint64, time int64) {
	atomic.StoreUint64(&id.seq, seq)
	id.time = time
}

// block returns the block at an index of s.blocks. The caller must hold s.mu.
func (s *Store) block(i int) *block { return s.blockAt((*s.blocks)[i]) }

func (s *Store) blockAt(at unsafe.Pointer) *block {
	t := blockLayout.template // OpenStore has checked the layout
	return &block{
		at: at, number: *sameField(t.index, at), mu: sameField(t.mu, at), first: sameField(t.first, at), last: sameField(t.last, at),
		messages: sameField(t.messages, at), bytes: sameField(t.bytes, at), deleted: sameField(t.deleted, at),
		closed: sameField(t.closed, at), unsynced: sameField(t.unsynced, at),
		file: sameField(t.file, at), subjects: sameField(t.subjects, at),
	}
}

// sameField returns the field of another block that corresponds to a field of the template.
func sameField[T any](field *T, other unsafe.Pointer) *T {
	offset := uintptr(unsafe.Pointer(field)) - uintptr(blockLayout.template.at)
	return (*T)(unsafe.Add(other, offset))
}

// search returns the index of the first block that ends at or after seq. The caller must hold s.mu.
func (s *Store) search(seq uint64) int {
	return sort.Search(len(*s.blocks), func(i int) bool { return s.block(i).last.load() >= seq })
}

// state returns a copy of the block's state. The caller must hold b.mu.
func (b *block) state() indexBlock {
	return indexBlock{
		number: b.number, bytes: *b.bytes, deleted: b.deleted.Clone(),
		first: b.first.load(), firstTime: b.first.time, last: b.last.load(), lastTime: b.last.time,
	}
}

// consistent reports whether the block's number of messages matches its range and its deleted sequences. The server rejects the block's
// cache otherwise. That happens if it has dropped deleted messages from either end of the file, or has read a corrupt sequence.
func (b *block) consistent() bool {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return *b.closed || *b.messages+uint64(b.deleted.Size()) == b.last.load()+1-b.first.load()
}

// read returns the content of the block's file. If that was removed, it returns what the server can still read. The caller must hold b.mu.
func (b *block) read(files Files) ([]byte, error) {
	if _, err := flushBlock(b.at); err != nil {
		return nil, err
	}
	data, err := readFile(blockPath(files.msgs(), b.number))
	switch {
	case !errors.Is(err, fs.ErrNotExist):
		return data, err
	case *b.file != nil:
		return io.ReadAll(io.NewSectionReader(*b.file, 0, math.MaxInt64))
	}
	return nil, nil
}

// load returns the state of a block, and the readable content and the size of its file. A removed block has no messages.
func (s *Store) load(b *block) (state indexBlock, file blockFile, size int, err error) {
	b.mu.Lock()
	state, removed := b.state(), *b.closed
	data, err := b.read(s.files)
	b.mu.Unlock()
	if removed {
		state.first = state.last + 1
		return state, blockFile{}, 0, nil
	}
	return state, codecOf(s.files.stream(), b.number).decode(data), len(data), err
}

// BlockCheck is the result of checking one block file.
type BlockCheck struct {
	// Last is the block's last offset, and Size the size of its file.
	Last geo.Offset
	Size int
	// Corrupt are the messages that the store counts but cannot read from the file.
	Corrupt geo.Ranges
	// Inconsistent indicates that Store.Excise must rewrite the file: it has corrupt bytes, even if they belong to no message,
	// or the server cannot load it, or it was removed while it is open.
	Inconsistent bool
}

// Damaged reports whether the file needs a repair.
func (c BlockCheck) Damaged() bool { return len(c.Corrupt) > 0 || c.Inconsistent }

// Check verifies the checksums on the disk of the first block that ends at or after from. It returns
// server.ErrStoreEOF if there is none.
func (s *Store) Check(from geo.Offset) (BlockCheck, error) {
	s.mu.RLock()
	var b *block
	if i := s.search(uint64(from)); i < len(*s.blocks) && !s.closed.Load() {
		b = s.block(i)
	}
	s.mu.RUnlock()
	if b == nil {
		return BlockCheck{}, server.ErrStoreEOF
	}
	sys.Reload(s.files.Path(b.number)) // without the block's lock, so that producers do not wait for the disk
	state, file, size, err := s.load(b)
	check := BlockCheck{Last: max(geo.Offset(state.last), from), Size: size}
	if err == nil {
		check.Corrupt = geo.RangesOf(unreadable(&state, file.records))
		_, err := s.files.Stat(b.number)
		unlinked := size > 0 && errors.Is(err, fs.ErrNotExist)
		check.Inconsistent = unlinked || file.corrupt() || !b.consistent()
	}
	return check, err
}

// unreadable returns the messages of a block that are not among the records, which are in ascending order.
func unreadable(b *indexBlock, records []record) (offsets []geo.Offset) {
	for seq := b.first; seq <= b.last; seq++ {
		for len(records) > 0 && (!records[0].isMessage() || records[0].seq < seq) {
			records = records[1:]
		}
		if b.holds(seq) && (len(records) == 0 || records[0].seq != seq) {
			offsets = append(offsets, geo.Offset(seq))
		}
	}
	return offsets
}

// IsCorrupt reports whether an error from loading a message may be caused by a damaged file.
func IsCorrupt(err error) bool {
	known := []error{nil, server.ErrStoreEOF, server.ErrStoreMsgNotFound, server.ErrStoreClosed}
	return !slices.Contains(known, err) && err.Error() != "deleted message"
}

// LostFront returns the offsets just before the first one that the server has dropped because their file was unreadable.
func (s *Store) LostFront() geo.Range {
	pollRLock(s.mu)
	defer s.mu.RUnlock()
	none := geo.Range{First: 1}
	if *s.lost == nil {
		return none
	}
	lost := (*s.lost).Msgs
	if n, _ := slices.BinarySearch(lost, s.state.FirstSeq); n > 0 && lost[n-1]+1 == s.state.FirstSeq {
		return geo.Range{First: geo.Offset(lost[0]), Last: geo.Offset(lost[n-1])}
	}
	return none
}

// ForgetLost makes LostFront ignore the offsets before first.
func (s *Store) ForgetLost(first geo.Offset) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetLost(func(seq uint64) bool { return seq < uint64(first) })
}

// forgetLost removes messages from the server's list of lost ones. The caller must hold s.mu.
func (s *Store) forgetLost(matches func(seq uint64) bool) {
	lost := *s.lost
	if lost == nil {
		return
	}
	*s.lost = nil
	if left := slices.DeleteFunc(slices.Clone(lost.Msgs), matches); len(left) > 0 {
		*s.lost = &server.LostStreamData{Msgs: left, Bytes: lost.Bytes}
	}
}

// BlockNumbers returns the numbers of the oldest and the newest block.
func (s *Store) BlockNumbers() (oldest, newest uint32) {
	pollRLock(s.mu)
	defer s.mu.RUnlock()
	if n := len(*s.blocks); n > 0 {
		return s.block(0).number, s.block(n - 1).number
	}
	return 0, 0
}

// Evict removes the blocks that begin in r from the page cache and from the server's cache, so that their next reader reads the
// disk. The server keeps a block that it has written recently.
func (s *Store) Evict(r geo.Range) {
	var blocks []*block
	s.mu.RLock()
	for i := s.search(uint64(r.First)); i < len(*s.blocks); i++ {
		b := s.block(i)
		first := geo.Offset(b.first.load())
		if first > r.Last {
			break
		}
		if first >= r.First {
			blocks = append(blocks, b)
		}
	}
	s.mu.RUnlock()
	for _, b := range blocks {
		sys.Evict(s.files.Path(b.number))
		expireCache(b.at)
	}
}

// Salvaged reports whether a corrupt file is kept.
func (s *Store) Salvaged() bool {
	_, err := os.Stat(s.files.salvaged())
	return err == nil
}

// DropSalvaged removes the corrupt files that were kept.
func (s *Store) DropSalvaged() error { return os.RemoveAll(s.files.salvaged()) }
