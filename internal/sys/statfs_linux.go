package sys

import (
	"cmp"
	"syscall"
)

// BlockSize returns the unit of the block counts in s. On Linux, Bsize is the preferred size of a transfer, which is much
// larger on some FUSE file systems.
func BlockSize(s *syscall.Statfs_t) uint64 { return uint64(cmp.Or(s.Frsize, s.Bsize)) }
