package diskstall

import (
	"os"
	"path/filepath"
	"sync/atomic"
)

// probeFile exists in the data directory only between its creation and its removal.
const probeFile = "disk-probe"

// directory implements disk for a data directory.
type directory struct {
	path string
	file *os.File // nil until a probe has created it
	// statistics is the file in which the kernel counts the device's requests. It is nil until the first probe.
	statistics atomic.Pointer[string]
}

func (d *directory) probe() error {
	if d.file == nil {
		if err := d.open(); err != nil {
			return err
		}
	}
	// The same byte is overwritten each time, so the file system allocates nothing.
	if _, err := d.file.WriteAt([]byte{0}, 0); err != nil {
		return err
	}
	return syncData(d.file)
}

func (d *directory) open() error {
	path := filepath.Join(d.path, probeFile)
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if err := os.Remove(path); err != nil {
		file.Close()
		return err
	}
	statistics := statisticsPath(file)
	d.statistics.Store(&statistics)
	d.file = file
	return nil
}

func (d *directory) writtenSectors() uint64 {
	path := d.statistics.Load()
	if path == nil {
		return 0
	}
	return readWrittenSectors(*path)
}

func (d *directory) close() {
	if d.file != nil {
		d.file.Close()
	}
}
