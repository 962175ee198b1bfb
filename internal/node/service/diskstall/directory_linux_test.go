package diskstall

import (
	"os"
	"path/filepath"
	"testing"
)

// On a frozen file system, an fsync of a clean file still flushes the device. Linux counts that as a write request.
func TestFlushesAreNotProgress(t *testing.T) {
	path := filepath.Join(t.TempDir(), "stat")
	if got := readWrittenSectors(path); got != 0 {
		t.Errorf("got %d without a block device, want 0", got)
	}
	for _, writeRequests := range []string{"87431", "87474"} {
		statistics := "   11032     4120  1094722     5012    " + writeRequests + "    60210  9120344   220114        2    41230   231877\n"
		if err := os.WriteFile(path, []byte(statistics), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := readWrittenSectors(path); got != 9120344 {
			t.Errorf("got %d, want 9120344", got)
		}
	}
}
