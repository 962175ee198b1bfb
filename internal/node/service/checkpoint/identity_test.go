package checkpoint

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"geomq/internal/testkit/must"
)

// TestRecreatedIdentityIsACopy imitates "rm -r; cp -a", which keeps the modification time and often gets the same inode.
func TestRecreatedIdentityIsACopy(t *testing.T) {
	path := filepath.Join(t.TempDir(), "identity")
	was, err := identify(path)
	must.NoError(t, err)
	body, err := os.ReadFile(path)
	must.NoError(t, err)
	time.Sleep(20 * time.Millisecond) // file times advance with the kernel's tick
	must.NoError(t, os.Remove(path))
	must.NoError(t, os.WriteFile(path, body, 0o600))
	must.NoError(t, os.Chtimes(path, time.Time{}, time.Unix(0, was.Modified)))
	now, err := identify(path)
	must.NoError(t, err)
	now.Inode = was.Inode
	if hasBirthTime := now.Born != 0; was.copied(now) != hasBirthTime {
		t.Errorf("the original %+v, and its copy %+v", was, now)
	}
	if was.Born = 0; was.copied(now) {
		t.Error("a marker without a birth time is mistaken for a copy")
	}
}
