//go:build !linux

package doctor

import (
	"syscall"
	"time"
)

// What other systems don't tell in a way that is known here.

func fileSystem(string) string       { return "" }
func holderOf(string) int            { return 0 }
func memory(int) uint64              { return 0 }
func synchronised() (is, known bool) { return false, false }
func up() time.Duration              { return 0 }

// openFiles is this process's; that of another one isn't known.
func openFiles(pid int) uint64 {
	var limit syscall.Rlimit
	if pid != 0 || syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return 0
	}
	return uint64(limit.Max)
}
