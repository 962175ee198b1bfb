package shard

import (
	"context"
	"time"

	"geomq/internal/sys"
)

// checkpointPause separates the checkpoints with which Erase waits for the WAL's last entries to be applied.
const checkpointPause = 100 * time.Millisecond

// erasePass rewrites every segment that has a deleted or trimmed entry.
type erasePass struct {
	parts []*partCopy
	// err is the first failure of a rewrite. It is valid once done is closed.
	err  error
	done chan struct{}
}

// checkpointProgress describes a shard's checkpoints to other goroutines.
type checkpointProgress struct {
	// begun and finished count them.
	begun, finished uint64
	// oldestFile and newestFile are the numbers of the WAL's files when the last one finished.
	oldestFile, newestFile uint64
}

// addErasePass returns a pass that has yet to begin.
func (s *Shard) addErasePass() (pass *erasePass) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.jobs.add(func() {
		if s.jobs.nextErase == nil {
			s.jobs.nextErase = &erasePass{done: make(chan struct{})}
		}
		pass = s.jobs.nextErase
		pass.parts = s.allParts()
	})
	return pass
}

// Erase returns once no file of the shard has the bytes of an entry whose removal was applied before the call. Any goroutine may
// call it while Run is running. The order matters:
//
//  1. Rewrite the segments. The manifest still lists the old files.
//  2. Write a checkpoint, which removes them, and the files of removed parts. It also cuts the WAL.
//  3. Repeat that until the WAL's files from before the cut are gone. A follower may not have applied their last entries yet.
func (s *Shard) Erase(ctx context.Context) error {
	pass := s.addErasePass()
	select {
	case <-pass.done:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if pass.err != nil {
		return pass.err
	}
	first, err := s.awaitCheckpoint(ctx)
	for last := first; err == nil && last.oldestFile < first.newestFile; {
		sys.Sleep(ctx, checkpointPause)
		last, err = s.awaitCheckpoint(ctx)
	}
	return err
}

// awaitCheckpoint returns when a checkpoint that began after the call has finished.
func (s *Shard) awaitCheckpoint(ctx context.Context) (checkpointProgress, error) {
	s.mu.Lock()
	wanted := s.progress.begun + 1
	s.mu.Unlock()
	s.checkpointRequested.Store(true)
	s.Wake()
	for {
		changed := s.checkpointed.Receive()
		s.mu.Lock()
		progress := s.progress
		s.mu.Unlock()
		if progress.finished >= wanted {
			return progress, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return progress, context.Cause(ctx)
		}
	}
}

// noteCheckpoint announces that the last checkpoint to begin has finished.
func (s *Shard) noteCheckpoint() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.progress.finished = s.progress.begun
	if s.wal != nil {
		s.progress.oldestFile, s.progress.newestFile = s.wal.Files()
	}
	s.checkpointed.Notify()
}
