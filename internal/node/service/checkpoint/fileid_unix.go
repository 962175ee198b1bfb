//go:build unix

package checkpoint

import (
	"io/fs"
	"syscall"
)

// fileID returns a file's inode and device, or zeros if they are unknown.
func fileID(info fs.FileInfo) (inode, device uint64) {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return uint64(stat.Ino), uint64(stat.Dev)
	}
	return 0, 0
}
