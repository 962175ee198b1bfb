package shard

import (
	"path"
	"testing"

	"geomq/broker/store/vfs"
	"geomq/broker/store/vfs/vfstest"
)

func TestStartFindsALostDirectoryAndReplacesIt(t *testing.T) {
	o := smallOptions(vfstest.New(1))
	s := openSolo(t, o)
	create(t, s, orders, Config{})
	publish(t, s, orders, 5)
	check(t, s.Checkpoint())
	check(t, s.Close())
	check(t, vfs.RemoveAll(o.Logs.FS, path.Join(o.Dir, partsDir, "1")))

	s = openSolo(t, o)
	files, _, err := s.Files(orders)
	check(t, err)
	if got := files.Damaged().List(); got != "1…5" {
		t.Errorf("offsets %q are known to be damaged", got)
	}
	publish(t, s, orders, 2)
	check(t, s.Checkpoint())
	expectContents(t, s.Shard, orders, spans(6, 7), spans(1, 5))
}
