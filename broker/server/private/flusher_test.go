package private

import (
	"fmt"
	"testing"
	"time"

	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

// startFlusher returns a Flusher for a store with at least this many blocks, all of which are synced.
func startFlusher(t testing.TB, blocks uint32) (*fileServer, *Flusher) {
	s := startFileServer(t, t.TempDir(), -1)
	t.Cleanup(func() { natstest.Stop(s.server) })
	for newest := uint32(0); newest < blocks; _, newest = s.BlockNumbers() {
		s.publish(t, 10)
	}
	s.mu.Lock()
	s.cfg.SyncAlways = true
	s.mu.Unlock()
	f := FlusherOf(s.StreamStore)
	must.NoError(t, f.Flush(EndOf(s)))
	return s, f
}

func (s *fileServer) unsyncedBlocks() (count int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for i := range *s.blocks {
		b := s.block(i)
		b.mu.RLock()
		if *b.unsynced {
			count++
		}
		b.mu.RUnlock()
	}
	return count
}

func TestFlushSyncsEveryWrittenBlock(t *testing.T) {
	s, f := startFlusher(t, 3)
	for _, messages := range []int{1, 100, 1, 30} {
		s.publish(t, messages)
		before := s.unsyncedBlocks()
		must.NoError(t, f.Flush(EndOf(s)))
		if after := s.unsyncedBlocks(); before == 0 || after > 0 {
			t.Fatalf("%d messages left %d blocks unsynced, and a flush %d", messages, before, after)
		}
	}
}

// The scrubber and slow consumers hold the lock of an old block while they read it.
func TestFlushDoesNotWaitForOldBlocks(t *testing.T) {
	s, f := startFlusher(t, 4)
	s.publish(t, 1)
	end := EndOf(s)
	old := s.block(1)
	old.mu.Lock()
	defer old.mu.Unlock()
	flushed := make(chan error, 1)
	go func() { flushed <- f.Flush(end) }()
	select {
	case err := <-flushed:
		must.NoError(t, err)
	case <-time.After(30 * time.Second):
		t.Fatal("the flush waits for a block that has not changed")
	}
}

// A second fsync may succeed although the data is lost.
func TestFailedFlushStopsTheStore(t *testing.T) {
	s, f := startFlusher(t, 1)
	s.publish(t, 1)
	b := s.block(0)
	must.NoError(t, (*b.file).Close())
	for attempt := range 2 {
		if f.Flush(EndOf(s)) == nil {
			t.Fatalf("flush %d succeeded", attempt+1)
		}
		b.mu.Lock()
		*b.file = nil // the server opens it again
		b.mu.Unlock()
	}
	if _, _, err := s.StoreMsg("events.a", nil, nil, 0); err == nil {
		t.Error("the store accepts another message")
	}
}

func BenchmarkFlush(b *testing.B) {
	for _, blocks := range []uint32{10, 1000, 10_000} {
		b.Run(fmt.Sprint(blocks, " blocks"), func(b *testing.B) {
			s, f := startFlusher(b, blocks)
			for b.Loop() {
				s.publish(b, 1)
				must.NoError(b, f.Flush(EndOf(s)))
			}
		})
	}
}
