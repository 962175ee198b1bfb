//go:build darwin || freebsd || dragonfly

package sys

import "syscall"

// BlockSize returns the unit of the block counts in s.
func BlockSize(s *syscall.Statfs_t) uint64 { return uint64(s.Bsize) }
