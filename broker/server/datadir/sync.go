package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"geomq/internal/sys"
)

// ErrSyncFailed means that the disk has failed to store data that was written to the page cache. That data may still be
// readable, but no later fsync makes it durable.
var ErrSyncFailed = errors.New("the disk failed to sync written data")

// IsSyncFailure reports whether the error of a file operation means that writeback has failed. A write that a local file system
// refuses, as on a full disk, loses no earlier data. NFS also returns ENOSPC and EDQUOT for earlier writes that its server has
// refused, and the next fsync then succeeds.
func IsSyncFailure(err error) bool {
	failed, ok := errors.AsType[*fs.PathError](err)
	if !ok || errors.Is(failed, fs.ErrClosed) {
		return false
	}
	switch failed.Op {
	case "sync", "close":
		return true
	case "write":
		return errors.Is(failed, syscall.EIO) || mayBeOnNFS(failed.Path)
	}
	return false
}

// mayBeOnNFS reports whether a file is on NFS, or its file system does not respond. The file may have been removed since.
func mayBeOnNFS(path string) bool {
	for {
		nfs, err := isNFS(path)
		parent := filepath.Dir(path)
		if !errors.Is(err, fs.ErrNotExist) || parent == path {
			return nfs || err != nil
		}
		path = parent
	}
}

// A Syncer syncs the files of a running server. The kernel reports a failed writeback only once, so a Syncer remembers it,
// and fails all later syncs. The zero value is ready for use, and is safe for concurrent use.
type Syncer struct {
	failure atomic.Pointer[error]
}

// Fsync syncs a file or directory.
func (s *Syncer) Fsync(path string) error {
	err := sys.Fsync(path)
	s.Observe(err)
	if failure := s.Err(); failure != nil {
		return failure
	}
	return err
}

// Observe records err if it reports a failed writeback.
func (s *Syncer) Observe(err error) {
	if IsSyncFailure(err) {
		err = fmt.Errorf("%w: %w", ErrSyncFailed, err)
		s.failure.CompareAndSwap(nil, &err)
	}
}

// Err returns the first failure, which wraps ErrSyncFailed, or nil.
func (s *Syncer) Err() error {
	if failure := s.failure.Load(); failure != nil {
		return *failure
	}
	return nil
}

// Reset forgets the failure. Call it after Resync.
func (s *Syncer) Reset() { s.failure.Store(nil) }

// SyncTails syncs the block files that a server has open for writing. When it stops, the server syncs them too, but ignores the
// result, which the kernel then reports to nobody else.
func (s *Syncer) SyncTails(data string) {
	for _, path := range newestBlocks(data) {
		s.Observe(sys.Fsync(path))
	}
}
