package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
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

func TestErrorsThatMeanLostWrites(t *testing.T) {
	local, mount := t.TempDir(), t.TempDir()
	defer func(real func(string) (bool, error)) { isNFS = real }(isNFS)
	isNFS = func(path string) (bool, error) {
		_, err := os.Stat(path)
		return strings.HasPrefix(path, mount), err
	}
	for _, c := range []struct {
		op, dir string
		err     error
		lost    bool
	}{
		{"close", local, syscall.ENOSPC, true},
		{"close", local, syscall.EDQUOT, true},
		{"close", local, fs.ErrClosed, false},
		{"write", local, syscall.EIO, true},
		{"write", local, syscall.ENOSPC, false},
		{"write", local, syscall.EDQUOT, false},
		{"write", filepath.Join(local, "removed"), syscall.ENOSPC, false},
		{"write", mount, syscall.ENOSPC, true},
		{"write", mount, syscall.EDQUOT, true},
		{"write", mount, syscall.ESTALE, true},
		{"write", filepath.Join(mount, "removed"), syscall.ENOSPC, true},
		{"write", mount, fs.ErrClosed, false},
		{"open", mount, syscall.ENOSPC, false},
	} {
		err := fmt.Errorf("flush: %w", &fs.PathError{Op: c.op, Path: filepath.Join(c.dir, "1.blk"), Err: c.err})
		if got := IsSyncFailure(err); got != c.lost {
			t.Errorf("%v: IsSyncFailure is %t", err, got)
		}
	}
}
