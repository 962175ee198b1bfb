package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/store/vfs"
	"geomq/internal/sys"
)

const (
	ballastName = "ballast"
	// ballastCheckpoints is the ballast for each shard, in units of Config.CheckpointBytes. A shard may have to store the entries of
	// three checkpoints before it can release its WAL. The fourth is for its manifests, and the copy of the WAL's tail.
	ballastCheckpoints = 4
	ballastStep        = 1 << 20
	ballastInterval    = time.Second
)

// ballast reserves disk space in a file, so that the shards can start and apply a trim after the disk has filled up. It is also
// their file system, so that producers cannot use the space of a ballast that has been released.
type ballast struct {
	vfs.FS
	minFree int64
	wanted  atomic.Int64

	mu     sync.Mutex   // held while the file is changed
	size   atomic.Int64 // of the file
	random *rand.ChaCha8
}

func newBallast(fsys vfs.FS, minFree int64) *ballast {
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], rand.Uint64())
	b := &ballast{FS: fsys, minFree: minFree, random: rand.NewChaCha8(seed)}
	if f, err := fsys.Open(ballastName); err == nil {
		size, _ := f.Size() // otherwise it is written again
		b.size.Store(size)
		_ = f.Close() // it was not written
	}
	return b
}

func (b *ballast) resize(shards int, checkpointBytes int64) {
	b.wanted.Store(int64(shards) * ballastCheckpoints * checkpointBytes)
}

// Free implements vfs.FS. It returns what would be free with a complete ballast.
func (b *ballast) Free() (int64, error) {
	free, err := b.FS.Free()
	return free - (b.wanted.Load() - b.size.Load()), err
}

// ReleaseBallastIfFull removes the ballast of an engine that is not running, if its disk is nearly full. Its owner can then write the
// files of its own that a start needs.
func ReleaseBallastIfFull(fsys vfs.FS) error {
	if free, err := fsys.Free(); err != nil || free >= ballastStep {
		return nil // a new directory has no ballast, and the next write meets any other error
	}
	return vfs.RemoveAll(fsys, ballastName)
}

// release removes the file.
func (b *ballast) release() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := vfs.RemoveAll(b.FS, ballastName); err != nil {
		return err
	}
	b.size.Store(0)
	return nil
}

// run maintains the file until ctx is cancelled. It takes one step at a time, so that it does not slow down the start of a broker.
func (b *ballast) run(ctx context.Context) {
	task := sys.Task{Name: "reserve disk space"}
	for ok := true; ok; ok = sys.Tick(ctx, ballastInterval) {
		task.Report(ctx, b.step())
	}
}

// step brings the file closer to its wanted size. It grows only if that leaves room for producers.
func (b *ballast) step() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	size := b.size.Load()
	next := min(size+ballastStep, b.wanted.Load())
	if next == size {
		return nil
	}
	if free, err := b.Free(); err != nil || (next > size && free < b.minFree) {
		return err
	}
	f, err := b.Open(ballastName)
	if errors.Is(err, fs.ErrNotExist) && size > 0 { // an operator has removed it
		b.size.Store(0)
		return nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		f, err = b.Create(ballastName)
	}
	if err != nil {
		return err
	}
	if next > size {
		// A file system may compress zeros.
		_, err = io.CopyN(io.NewOffsetWriter(f, size), b.random, next-size)
	} else {
		err = f.Truncate(next)
	}
	// A sync for each step keeps the next fsync of a WAL from waiting for the whole file.
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	b.size.Store(next)
	return nil
}
