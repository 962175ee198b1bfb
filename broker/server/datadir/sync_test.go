package datadir

import (
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"
)

func TestSyncerFailsAllSyncsAfterFailedWriteback(t *testing.T) {
	dir := t.TempDir()
	var s Syncer
	s.Observe(&fs.PathError{Op: "write", Err: syscall.ENOSPC})
	if err := s.Fsync(filepath.Join(dir, "removed")); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("syncing a missing file: %v", err)
	}
	if err := s.Fsync(dir); err != nil {
		t.Fatalf("after a full disk and a missing file: %v", err)
	}
	s.Observe(&fs.PathError{Op: "sync", Err: syscall.ENOSPC})
	if err := s.Fsync(dir); !errors.Is(err, ErrSyncFailed) {
		t.Errorf("after a failed sync: %v", err)
	}
}
