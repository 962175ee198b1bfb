package checkpoint

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// hostOf describes where dir is stored.
func hostOf(dir string) host {
	h := host{boot: readAttribute("/proc/sys/kernel/random/boot_id")}
	if device := blockDevice(dir); device != "" {
		h.mount = superblockID(filepath.Base(device))
		h.volume = volumeID(device)
	}
	if h.mount == "" {
		h.mount = mountID(dir)
	}
	return h
}

// readAttribute returns the value in a file of sysfs or procfs, or "" if it cannot be read.
func readAttribute(path ...string) string {
	text, _ := os.ReadFile(filepath.Join(path...))
	return strings.TrimSpace(string(text))
}

// blockDevice returns the sysfs directory of the block device that holds dir, or "". It does not use /sys/dev/block,
// which some container runtimes mask.
func blockDevice(dir string) string {
	var stat unix.Stat_t
	if err := unix.Stat(dir, &stat); err != nil {
		return ""
	}
	number := uint64(stat.Dev) // 32 bits on some architectures
	want := fmt.Sprintf("%d:%d", unix.Major(number), unix.Minor(number))
	devices, _ := filepath.Glob("/sys/class/block/*") // the pattern is valid
	for _, device := range devices {
		if readAttribute(device, "dev") == want {
			return device
		}
	}
	return ""
}

// superblockID identifies the instance of ext4 or XFS on the named device, or returns "".
//
// A container or a sandboxed service gets new bind mounts at each start, but they share the page cache of the host's mount.
// Both file systems have a directory in sysfs from their first mount to their last unmount, so its inode number changes
// exactly when the page cache was discarded.
func superblockID(device string) string {
	if sysfsReusesInodes() {
		return ""
	}
	for _, kind := range []string{"ext4", "xfs"} {
		var stat unix.Stat_t
		if err := unix.Stat(filepath.Join("/sys/fs", kind, device), &stat); err == nil {
			return fmt.Sprintf("%s:%d", kind, stat.Ino)
		}
	}
	return ""
}

// sysfsReusesInodes reports whether the kernel may be older than 4.14, which began to allocate those numbers in sequence.
func sysfsReusesInodes() bool {
	var major, minor int
	_, err := fmt.Sscanf(readAttribute("/proc/sys/kernel/osrelease"), "%d.%d", &major, &minor)
	return err != nil || slices.Compare([]int{major, minor}, []int{4, 14}) < 0
}

// mountID identifies the mount that holds dir. Kernels before 6.8 reuse their mount IDs, so it returns "" there.
func mountID(dir string) string {
	const zfsMagic = 0x2fc12fc1
	var system unix.Statfs_t
	switch err := unix.Statfs(dir, &system); {
	case err != nil:
	case system.Type == unix.TMPFS_MAGIC:
		return "tmpfs" // the marker does not outlive the page cache
	case system.Type == zfsMagic:
		return "" // a dataset can be rolled back while it is mounted
	}
	var stat unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_MNT_ID_UNIQUE, &stat)
	if err != nil || stat.Mask&unix.STATX_MNT_ID_UNIQUE == 0 {
		return ""
	}
	return fmt.Sprintf("mount:%d", stat.Mnt_id)
}

// volumeAttributes are the files in which drivers identify a block device.
var volumeAttributes = []string{
	"wwid",              // NVMe
	"device/wwid",       // SCSI
	"serial",            // virtio
	"device/image_id",   // Ceph RBD
	"dm/uuid",           // LVM, LUKS, multipath
	"md/uuid",           // software RAID
	"loop/backing_file", // an image file
}

// volumeID identifies the block device with the given sysfs directory, or returns "".
//
// The UUID of a logical volume is stored on its disks, and their snapshots have it too. The ID therefore includes those of
// the underlying devices.
func volumeID(device string) string {
	device, err := filepath.EvalSymlinks(device)
	if err != nil {
		return ""
	}
	if readAttribute(device, "partition") != "" {
		device = filepath.Dir(device)
	}
	ids := []string{driverID(device)}
	underlying, _ := os.ReadDir(filepath.Join(device, "slaves")) // a disk has none
	for _, entry := range underlying {
		ids = append(ids, volumeID(filepath.Join(device, "slaves", entry.Name())))
	}
	if slices.Contains(ids, "") {
		return ""
	}
	slices.Sort(ids)
	ids = slices.Compact(ids) // several paths may lead to one disk
	return strings.Join(ids, " ")
}

// driverID returns the first of a device's volumeAttributes, or "".
func driverID(device string) string {
	// The iSCSI target tgt, which Longhorn uses, derives its IDs from the order in which volumes were attached.
	if readAttribute(device, "device/vendor") == "IET" {
		return ""
	}
	for _, name := range volumeAttributes {
		if id := readAttribute(device, name); id != "" {
			return strings.ToValidUTF8(id, "?") // it must survive encoding as JSON
		}
	}
	return ""
}
