package checkpoint

import "golang.org/x/sys/unix"

// hostOf describes where dir is stored. macOS does not identify mounts, but its own volumes stay mounted until it shuts down.
func hostOf(dir string) (h host) {
	h.boot, _ = unix.Sysctl("kern.bootsessionuuid") // empty after an error
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return h
	}
	mountPoint := unix.ByteSliceToString(stat.Mntonname[:])
	if mountPoint == "/" || mountPoint == "/System/Volumes/Data" {
		h.mount = mountPoint
	}
	return h
}
