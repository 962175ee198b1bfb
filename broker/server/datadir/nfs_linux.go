package datadir

import "golang.org/x/sys/unix"

// isNFS reports whether a file or directory is on NFS. Tests replace it.
var isNFS = func(path string) (bool, error) {
	var stat unix.Statfs_t
	err := unix.Statfs(path, &stat)
	return stat.Type == unix.NFS_SUPER_MAGIC, err
}
