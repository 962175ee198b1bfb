package private

import (
	"runtime"
	"runtime/debug"
	"testing"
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
		must(t, err)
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
		must(t, err)
		recent.Used(s.StreamStore, seq)
	}
	runtime.ReadMemStats(&after)
	if grown := after.HeapAlloc - before.HeapAlloc; grown > blocks/2*blockSize {
		t.Errorf("reading one message from each of %d blocks of 1 MiB took %d MiB", blocks, grown>>20)
	}
}
