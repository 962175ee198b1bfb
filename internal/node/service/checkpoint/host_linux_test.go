package checkpoint

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"geomq/internal/testkit/must"
)

func TestVolumeIDCoversUnderlyingDevices(t *testing.T) {
	tests := map[string]struct {
		device string
		files  map[string]string
		want   string
	}{
		"disk":         {"nvme1n1", map[string]string{"nvme1n1/wwid": "vol-1\n"}, "vol-1"},
		"partition":    {"sda/sda1", map[string]string{"sda/device/wwid": "naa.1\n", "sda/sda1/partition": "1\n"}, "naa.1"},
		"empty serial": {"vda", map[string]string{"vda/serial": ""}, ""},
		"tgt":          {"sda", map[string]string{"sda/device/wwid": "naa.1\n", "sda/device/vendor": "IET     \n"}, ""},
		"multipath": {"dm-0", map[string]string{
			"dm-0/dm/uuid": "mpath-1\n", "dm-0/slaves/sda/device/wwid": "naa.1\n", "dm-0/slaves/sdb/device/wwid": "naa.1\n",
		}, "mpath-1 naa.1"},
		"logical volume on an unidentified disk": {"dm-0", map[string]string{"dm-0/dm/uuid": "LVM-1\n", "dm-0/slaves/vda/serial": ""}, ""},
	}
	for name, test := range tests {
		sysfs := t.TempDir()
		for file, text := range test.files {
			path := filepath.Join(sysfs, file)
			must.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
			must.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		}
		if got := volumeID(filepath.Join(sysfs, test.device)); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestOlderMarkerCopiedIntoPlaceIsACopy(t *testing.T) {
	dir := t.TempDir()
	m := start(t, dir, "monday")
	must.NoError(t, m.MarkClean())
	if birthTime(m.path()) == 0 {
		t.Skip("the file system records no creation times")
	}
	// rsync -a writes a new file, and gives it the modification time of its source.
	yesterday := time.Now().Add(-24 * time.Hour)
	must.NoError(t, os.Chtimes(m.path(), yesterday, yesterday))
	if p := start(t, dir, "monday").Previous(); !p.Restored {
		t.Errorf("the previous run was %+v", p)
	}
}
