package bench

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// maxWarmMemory limits warmMemory, in bytes.
const maxWarmMemory = 2 << 30

// warmMemory makes the kernel allocate memory, and frees it again.
//
// A virtual machine may return free pages to its host after a few seconds. The next use of such a page costs several
// times as much, which would penalize the side that takes longer to start.
func warmMemory(size int) error {
	size = min(size, maxWarmMemory)
	pages, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_POPULATE)
	if err != nil {
		return fmt.Errorf("allocate %d bytes: %w", size, err)
	}
	return unix.Munmap(pages)
}
