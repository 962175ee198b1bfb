//go:build unix

package sys

import (
	"io/fs"
	"os"
	"syscall"
)

// copyOwner gives path the owner and group of another file.
func copyOwner(path string, from fs.FileInfo) error {
	owner := from.Sys().(*syscall.Stat_t)
	return os.Chown(path, int(owner.Uid), int(owner.Gid))
}
