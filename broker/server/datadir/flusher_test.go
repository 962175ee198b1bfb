package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"geomq/internal/sys"
)

// Another server of the cluster has the stream.
func TestFlushWithoutLocalCopy(t *testing.T) {
	f := &Flusher{dirs: []string{filepath.Join(t.TempDir(), "msgs")}, Sync: sys.Fsync, closed: map[string]int{}}
	if err := f.To(1); !errors.Is(err, ErrNoCopy) {
		t.Errorf("got %v", err)
	}
	f.replicated = true
	if err := f.To(1); err != nil {
		t.Errorf("for a replicated stream: %v", err)
	}
}

// TestFlushWaitsForDirectorySwap replaces the block directory the way a purge or a Raft compaction does, with
// the first rename landing either before the flush or in the middle of it.
func TestFlushWaitsForDirectorySwap(t *testing.T) {
	for name, during := range map[string]bool{"before the flush": false, "during the flush": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := t.TempDir()
				msgs, next := filepath.Join(store, "msgs"), filepath.Join(store, "__new_msgs__")
				for _, block := range []string{filepath.Join(msgs, "1.blk"), filepath.Join(next, "2.blk")} {
					if err := errors.Join(os.Mkdir(filepath.Dir(block), 0o700), os.WriteFile(block, nil, 0o600)); err != nil {
						t.Fatal(err)
					}
				}
				rename := func(from, to string) {
					if err := os.Rename(from, to); err != nil {
						t.Error(err)
					}
				}
				swap := sync.OnceFunc(func() {
					rename(msgs, filepath.Join(store, "__msgs__"))
					time.AfterFunc(time.Second, func() { rename(next, msgs) })
				})
				var synced []string
				f := &Flusher{dirs: []string{msgs}, top: store, closed: map[string]int{}, Sync: func(path string) error {
					swap()
					err := sys.Fsync(path)
					if err == nil {
						synced = append(synced, path)
					}
					return err
				}}
				if !during {
					swap()
				}
				if err := f.To(1); err != nil {
					t.Fatal(err)
				}
				for _, want := range []string{filepath.Join(msgs, "2.blk"), msgs, store} {
					if !slices.Contains(synced, want) {
						t.Errorf("%s was not synced, only %v", want, synced)
					}
				}
			})
		})
	}
}
