package datafolder

import (
	"errors"
	"path/filepath"
	"testing"

	"geomq/geo/files"
)

// TestAStreamWithoutACopyHere: another server of the cluster has it.
func TestAStreamWithoutACopyHere(t *testing.T) {
	f := &Flusher{folders: []string{filepath.Join(t.TempDir(), "msgs")}, Sync: files.Sync, closed: map[string]int{}}
	if err := f.To(1); !errors.Is(err, ErrNoCopy) {
		t.Errorf("got %v", err)
	}
	f.elsewhere = true
	if err := f.To(1); err != nil {
		t.Errorf("of a copy that a majority of others keeps: %v", err)
	}
}
