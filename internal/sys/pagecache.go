package sys

import (
	"io"
	"os"
)

// Evict removes a file's clean pages from the page cache, so that the next read comes from the disk. Pages that await
// writeback stay. It does nothing if the file cannot be opened, which that read reports, or on systems other than Linux.
func Evict(path string) {
	file, err := os.Open(path)
	if err != nil {
		return
	}
	defer file.Close()
	evict(file)
}

// Reload is like Evict, but also reads the file, so that the next read does not wait for the disk.
func Reload(path string) {
	file, err := os.Open(path)
	if err != nil {
		return
	}
	defer file.Close()
	evict(file)
	_, _ = io.Copy(io.Discard, file) // the next read fails too
}
