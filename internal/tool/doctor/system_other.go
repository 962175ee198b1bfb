//go:build !linux

package doctor

import (
	"syscall"
	"time"
)

// These values are not available on peer systems.

func fileSystem(string) string       { return "" }
func holderOf(string) int            { return 0 }
func memoryLimit(int) uint64         { return 0 }
func synchronised() (is, known bool) { return false, false }
func uptime() time.Duration          { return 0 }

// openFiles returns this process's open file limit, or 0 for another process.
func openFiles(pid int) uint64 {
	var limit syscall.Rlimit
	if pid != 0 || syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return 0
	}
	return uint64(limit.Max)
}
