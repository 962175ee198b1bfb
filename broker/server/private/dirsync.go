package private

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"reflect"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/internal/sys"
)

// With sync_interval: always, nats-server before 2.15.4 syncs a new block file but not its directory, so a power cut
// may remove the file. A storeHook therefore syncs the directory before the acknowledgement.
// That is unnecessary from 2.15.4 on.

// descriptorTimeout is how long a write waits for a free file descriptor with which to sync a directory.
const descriptorTimeout = 10 * time.Second

func outOfDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// DirSyncer makes the file stores of one server sync their directories. One goroutine at a time may call Scan.
type DirSyncer struct {
	server *server.Server
	data   string
	done   map[unsafe.Pointer]bool // the streams and Raft groups that the last Scan found and hooked
}

// NewDirSyncer returns a DirSyncer for a server whose stores are below the directory data.
func NewDirSyncer(s *server.Server, data string) *DirSyncer {
	return &DirSyncer{server: s, data: filepath.Clean(data)}
}

// Scan hooks the streams of all accounts and the Raft logs that are new since the last call.
func (d *DirSyncer) Scan() error {
	owners, err := storeOwners(d.server)
	if err != nil {
		return err
	}
	var errs []error
	done := make(map[unsafe.Pointer]bool, len(owners))
	for _, owner := range owners {
		var err error
		if !d.done[owner.UnsafePointer()] {
			err = d.hook(owner)
		}
		done[owner.UnsafePointer()] = err == nil
		if !errors.Is(err, errNoStore) && !outOfDescriptors(err) { // the next scan retries these
			errs = append(errs, err)
		}
	}
	d.done = done
	return errors.Join(errs...)
}

// Hook does what Scan does for one stream and its Raft log. It may be called from any goroutine.
func (d *DirSyncer) Hook(stream Stream) error {
	group, err := stream.Raft()
	if group != nil {
		err = d.hook(reflect.ValueOf(group))
	}
	return errors.Join(err, d.hook(stream.at))
}

// hook hooks the store of a stream or of a Raft group.
func (d *DirSyncer) hook(owner reflect.Value) error {
	store, err := ownedStore(owner)
	if err != nil {
		return err
	}
	if store.Type().String() == "*server.memStore" {
		return nil
	}
	h, parts := &dirHook{top: d.data}, store.Elem()
	if err := errors.Join(fieldPtr(parts, "mu", &h.mu), fieldPtr(parts, "fcfg", &h.cfg)); err != nil {
		return err
	}
	newest := field(parts, "lmb")
	if newest.Kind() != reflect.Pointer {
		return fmt.Errorf("%w: a file store has no newest block", ErrUnsupported)
	}
	h.newest = (*unsafe.Pointer)(newest.Addr().UnsafePointer())

	hook, err := hookOf(store)
	if err != nil {
		return err
	}
	pollRLock(h.mu)
	skip := hook.dirs.Load() != nil || !h.cfg.SyncAlways
	h.mu.RUnlock()
	if skip {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if hook.dirs.Load() != nil {
		return nil
	}
	if err := h.sync(h.top); err != nil { // the store's own directories may be new, too
		return err
	}
	hook.dirs.Store(h)
	return nil
}

// dirHook syncs the directories of one file store.
type dirHook struct {
	top    string
	synced atomic.Pointer[byte] // the newest block whose directory entry is durable

	mu     *sync.RWMutex // the store's, guards the fields below
	cfg    *server.FileStoreConfig
	newest *unsafe.Pointer
}

// syncNewBlock panics if the directory cannot be synced: the handler has no other way to prevent the acknowledgement.
func (h *dirHook) syncNewBlock() {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if !h.cfg.SyncAlways || unsafe.Pointer(h.synced.Load()) == *h.newest {
		return
	}
	// A purge replaces the block directory, so its parent is synced as well.
	err := h.sync(h.cfg.StoreDir)
	for deadline := time.Now().Add(descriptorTimeout); outOfDescriptors(err) && time.Now().Before(deadline); {
		time.Sleep(10 * time.Millisecond)
		err = h.sync(h.cfg.StoreDir)
	}
	if err != nil {
		panic(fmt.Sprintf("geomq: %v; stopping rather than acknowledging a message that is not on disk; check the disk and restart the node", err))
	}
}

// sync syncs the block directory and its ancestors up to top. The caller holds mu.
func (h *dirHook) sync(top string) error {
	for dir := filepath.Join(h.cfg.StoreDir, "msgs"); len(dir) >= len(top); dir = filepath.Dir(dir) {
		if err := sys.Fsync(dir); err != nil && !errors.Is(err, fs.ErrNotExist) { // the stream may have been deleted
			return fmt.Errorf("cannot sync a directory of the message store: %w", err)
		}
		if dir == filepath.Dir(dir) {
			break
		}
	}
	h.synced.Store((*byte)(*h.newest))
	return nil
}
