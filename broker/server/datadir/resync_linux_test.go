package datadir

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"geomq/internal/testkit/must"
)

// A snapshot is read-only, so an attempt to write one of its files again would keep the node from starting.
func TestResyncSkipsTheEntriesOfTheFileSystem(t *testing.T) {
	for name, want := range map[string]bool{"lost+found": false, ".snapshot": false, ".zfs": false, "notes": true} {
		data := t.TempDir()
		dir := filepath.Join(data, name)
		must.NoError(t, os.Mkdir(dir, 0o700))
		must.NoError(t, os.WriteFile(filepath.Join(dir, "file"), nil, 0o600))
		events := must.Get(syscall.InotifyInit1(syscall.IN_NONBLOCK))(t)
		defer syscall.Close(events)
		must.Get(syscall.InotifyAddWatch(events, dir, syscall.IN_OPEN))(t)

		must.NoError(t, Resync(data))
		n, _ := syscall.Read(events, make([]byte, 4096)) // fails if there is no event
		if opened := n > 0; opened != want {
			t.Errorf("%s: opened is %t, want %t", name, opened, want)
		}
	}
}
