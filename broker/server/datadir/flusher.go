package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// The server writes a message to a file before it acknowledges it: to the stream's for a single copy, and to the Raft
// log's for a replicated stream. geomq syncs these files through its own descriptors, which works because fsync applies
// to the file.

const blockSuffix = ".blk"

// To purge a stream or compact a Raft log, the server builds a new block directory, renames the old one away, and
// renames the new one into its place. Between the two renames only swapDir exists.
const (
	swapDir     = "__new_msgs__"
	swapPoll    = 2 * time.Millisecond
	swapTimeout = 30 * time.Second
)

// Flusher syncs a stream's files to disk.
type Flusher struct {
	dirs []string // block directories; some may not exist on this server
	top  string   // the data directory
	// replicated is set if a quorum of other servers stores the stream, so this one may have no copy.
	replicated bool
	Sync       func(path string) error

	acked atomic.Uint64 // newest sequence that the server acknowledged

	mu     sync.Mutex     // guards the fields below; held while syncing
	done   uint64         // newest sequence that is synced
	closed map[string]int // keyed by directory, the oldest block that may still grow
}

// NewFlusher returns a Flusher for a stream in a data directory.
func (s *Syncer) NewFlusher(data string, info *server.StreamInfo) *Flusher {
	f := &Flusher{
		dirs: []string{filepath.Join(Stream(data, info.Config.Name), "msgs")},
		top:  data, Sync: s.Fsync, closed: map[string]int{},
	}
	if info.Cluster != nil && info.Cluster.RaftGroup != "" {
		f.replicated = info.Config.Replicas > 1
		f.dirs = append(f.dirs, filepath.Join(Group(data, info.Cluster.RaftGroup), "msgs"))
	}
	return f
}

// Created syncs the whole stream and its parent directories up to the data directory. A file whose directory entry is
// not synced is lost in a power failure.
func (f *Flusher) Created() error {
	if err := f.All(); err != nil {
		return err
	}
	for _, dir := range f.dirs {
		err := f.files(filepath.Dir(dir))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		for dir != f.top {
			if dir = filepath.Dir(dir); len(dir) < len(f.top) {
				break
			}
			if err := f.Sync(dir); err != nil {
				return err
			}
		}
	}
	return nil
}

// files syncs the regular files in a directory.
func (f *Flusher) files(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !e.Type().IsRegular() {
			continue
		}
		if err := f.syncIfExists(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

// syncIfExists syncs a file unless it is gone. The server removes empty blocks and rewrites others.
func (f *Flusher) syncIfExists(path string) error {
	err := f.Sync(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// To syncs everything up to the acknowledged sequence seq. Concurrent callers share one sync.
func (f *Flusher) To(seq uint64) error {
	for known := f.acked.Load(); known < seq && !f.acked.CompareAndSwap(known, seq); known = f.acked.Load() {
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.done >= seq {
		return nil
	}
	through := f.acked.Load()
	if err := f.blocks(); err != nil {
		return err
	}
	f.done = through
	return nil
}

// All syncs every block, including completed ones.
func (f *Flusher) All() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.closed)
	return f.blocks()
}

// blocks syncs the blocks that may have changed since the last call. The caller must hold f.mu.
func (f *Flusher) blocks() error {
	found := false
	for _, dir := range f.dirs {
		exists, err := f.directory(dir)
		if err != nil {
			return err
		}
		found = found || exists
	}
	if !found && !f.replicated {
		return fmt.Errorf("%w in %s", ErrNoCopy, f.dirs[0])
	}
	return nil
}

var ErrNoCopy = errors.New("this server has no copy")

// directory syncs a block directory and reports whether it exists. If the server is replacing the directory, it
// waits for the new one.
func (f *Flusher) directory(dir string) (exists bool, err error) {
	deadline := time.Now().Add(swapTimeout)
	for swapped := false; ; swapped = true {
		err := f.syncBlocks(dir)
		if err == nil && swapped {
			err = f.Sync(filepath.Dir(dir)) // makes the renames durable
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return true, err
		}
		// In this order: a swap that ends between the two checks has restored dir.
		if absent(filepath.Join(filepath.Dir(dir), swapDir)) && absent(dir) {
			return false, nil
		}
		if time.Now().After(deadline) {
			return true, fmt.Errorf("the server has not finished replacing the directory after %v: %w", swapTimeout, err)
		}
		delete(f.closed, dir)
		time.Sleep(swapPoll)
	}
}

func absent(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// syncBlocks syncs a directory and its blocks. Only the newest block grows, so blocks older than the newest at the
// previous call are skipped.
func (f *Flusher) syncBlocks(dir string) error {
	names, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	newest := f.closed[dir]
	for _, e := range names {
		number, err := strconv.Atoi(strings.TrimSuffix(e.Name(), blockSuffix))
		if err != nil || !strings.HasSuffix(e.Name(), blockSuffix) || number < f.closed[dir] {
			continue
		}
		newest = max(newest, number)
		if err := f.syncIfExists(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	if err := f.Sync(dir); err != nil {
		return err
	}
	f.closed[dir] = newest
	return nil
}
