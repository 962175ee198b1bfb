package private

import (
	"runtime"
	"runtime/debug"
	"testing"

	"geomq/internal/testkit/must"
)

// Without collections, the heap grows by every block whose buffer is not reused.
func TestRecentBlocksBoundMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("-short: the race detector drops pooled buffers")
	}
	const blocks, perBlock, blockSize = 64, 100, 1 << 20
	s := startFileServer(t, t.TempDir(), -1)
	s.mu.Lock()
	s.cfg.BlockSize = blockSize
	s.mu.Unlock()
	for range blocks * perBlock {
		_, _, err := s.StoreMsg("events.a", nil, make([]byte, blockSize/perBlock-100), 0)
		must.NoError(t, err)
	}
	s.server.Shutdown()
	s.server.WaitForShutdown()
	s = startFileServer(t, s.dir, -1)
	defer s.server.Shutdown()

	runtime.GC()
	runtime.GC() // empties the pools
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	var before, after runtime.MemStats
	var recent RecentBlocks
	runtime.ReadMemStats(&before)
	for seq := uint64(perBlock / 2); seq < blocks*perBlock; seq += perBlock {
		_, err := s.LoadMsg(seq, nil)
		must.NoError(t, err)
		recent.Used(s.StreamStore, seq)
	}
	runtime.ReadMemStats(&after)
	if grown := after.HeapAlloc - before.HeapAlloc; grown > blocks/2*blockSize {
		t.Errorf("reading one message from each of %d blocks of 1 MiB took %d MiB", blocks, grown>>20)
	}
}

func TestBlocksThatWereReadWhileWrittenCanBeCollected(t *testing.T) {
	const blocks, perBlock, blockSize = 64, 4, 1 << 20
	s := startFileServer(t, t.TempDir(), -1)
	defer s.server.Shutdown()
	s.mu.Lock()
	s.cfg.BlockSize = blockSize
	s.mu.Unlock()
	liveHeap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	liveHeap() // empties the pools
	before := liveHeap()

	var caches WriteCaches
	must.NoError(t, caches.Refresh(s.server))
	for i := range blocks * perBlock {
		seq, _, err := s.StoreMsg("events.a", nil, make([]byte, blockSize/perBlock-100), 0)
		must.NoError(t, err)
		if i%perBlock == 0 {
			_, err = s.LoadMsg(seq, nil)
			must.NoError(t, err)
		}
		if i%10 == 0 {
			must.NoError(t, caches.Weaken())
		}
	}
	// A buffer passes through a cleanup and a pool, which takes several collections.
	for collections := 0; liveHeap()-before > blocks/4*blockSize; collections++ {
		if collections == 50 {
			t.Fatalf("%d blocks of 1 MiB still take %d MiB", blocks, (liveHeap()-before)>>20)
		}
	}
	for seq := uint64(1); seq <= blocks*perBlock; seq++ {
		_, err := s.LoadMsg(seq, nil)
		must.NoError(t, err)
	}
}
