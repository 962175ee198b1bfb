package doctor

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"geomq/internal/sys/membudget"
)

// fileSystems maps magic numbers to the file system types that are not local disks.
var fileSystems = map[int64]string{
	0x01021994: "tmpfs", 0x858458f6: "tmpfs", 0x794c7630: "overlay", 0x6969: "nfs", 0xff534d42: "smb", 0xfe534d42: "smb", 0x517b: "smb", 0x65735546: "fuse",
}

// fileSystem returns the type of the file system at path if it is in fileSystems.
func fileSystem(path string) string {
	var s syscall.Statfs_t
	if syscall.Statfs(path, &s) != nil {
		return ""
	}
	return fileSystems[int64(uint32(s.Type))]
}

// holderOf returns the ID of the process that has locked a file, or 0 if it is unknown.
func holderOf(path string) int {
	var s syscall.Stat_t
	locks, err := os.Open("/proc/locks")
	if err != nil || syscall.Stat(path, &s) != nil {
		return 0
	}
	defer locks.Close()
	// 1: FLOCK  ADVISORY  WRITE 712 08:01:1835030 0 EOF
	for lines := bufio.NewScanner(locks); lines.Scan(); {
		fields := strings.Fields(lines.Text())
		if len(fields) < 6 || fields[1] != "FLOCK" || !strings.HasSuffix(fields[5], fmt.Sprintf(":%d", s.Ino)) {
			continue
		}
		if pid, err := strconv.Atoi(fields[4]); err == nil && pid > 0 {
			return pid
		}
	}
	return 0
}

// process returns the /proc directory of pid. 0 means this process.
func process(pid int) string {
	if pid == 0 {
		return "/proc/self"
	}
	return fmt.Sprintf("/proc/%d", pid)
}

// openFiles returns a process's open file limit, or 0 if it is unknown.
func openFiles(pid int) uint64 {
	text, err := os.ReadFile(process(pid) + "/limits")
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(text)) {
		// Max open files            1024                 524288               files
		if rest, ok := strings.CutPrefix(line, "Max open files"); ok {
			fields := strings.Fields(rest)
			if len(fields) < 2 {
				return 0
			}
			limit, _ := strconv.ParseUint(fields[1], 10, 64) // Go raises the soft limit to the hard limit
			return limit
		}
	}
	return 0
}

// memoryLimit returns the machine's memory, or the process's cgroup limit if that is lower.
func memoryLimit(pid int) uint64 {
	return min(total(), uint64(membudget.CgroupLimit(os.DirFS("/"), process(pid))))
}

func total() uint64 {
	var info syscall.Sysinfo_t
	if syscall.Sysinfo(&info) != nil {
		return 0
	}
	return uint64(info.Totalram) * uint64(info.Unit)
}

// synchronised reports whether the system clock is synchronised.
func synchronised() (is, known bool) {
	const unsynchronised, failed = 0x40, 5
	var clock syscall.Timex
	state, err := syscall.Adjtimex(&clock)
	return state != failed && clock.Status&unsynchronised == 0, err == nil
}

// uptime returns the machine's uptime, or 0 if it is unknown.
func uptime() time.Duration {
	var info syscall.Sysinfo_t
	if syscall.Sysinfo(&info) != nil {
		return 0
	}
	return time.Duration(info.Uptime) * time.Second
}
