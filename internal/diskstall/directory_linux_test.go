package diskstall

import (
	"os"
	"path/filepath"
	"testing"
)

func TestCompletedWritesAreReadFromDeviceStatistics(t *testing.T) {
	path := filepath.Join(t.TempDir(), "stat")
	if got := readCompletedWrites(path); got != 0 {
		t.Errorf("got %d without a block device, want 0", got)
	}
	statistics := "   11032     4120  1094722     5012    87431    60210  9120344   220114        2    41230   231877\n"
	if err := os.WriteFile(path, []byte(statistics), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := readCompletedWrites(path); got != 87431 {
		t.Errorf("got %d, want 87431", got)
	}
}
