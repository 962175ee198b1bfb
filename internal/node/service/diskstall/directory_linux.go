package diskstall

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// syncData syncs a file without its timestamps, which would cost a journal commit.
func syncData(file *os.File) error { return unix.Fdatasync(int(file.Fd())) }

// statisticsPath returns the sysfs file with the counters of the block device that holds file. It does not exist if
// the file system has no block device.
func statisticsPath(file *os.File) string {
	var stat unix.Stat_t
	if err := unix.Fstat(int(file.Fd()), &stat); err != nil {
		return ""
	}
	device := uint64(stat.Dev) // 32 bits on some architectures
	return fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(device), unix.Minor(device))
}

// readWrittenSectors returns the number of sectors that a device has written, or 0 if it is unknown. The number of write
// requests would not do: it includes flushes, which complete even while all writes are blocked.
func readWrittenSectors(path string) uint64 {
	const writtenSectorsField = 6
	text, err := os.ReadFile(path)
	if err != nil {
		return 0
	}
	fields := strings.Fields(string(text))
	if len(fields) <= writtenSectorsField {
		return 0
	}
	count, err := strconv.ParseUint(fields[writtenSectorsField], 10, 64)
	if err != nil {
		return 0
	}
	return count
}
