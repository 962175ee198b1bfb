//go:build !unix

package checkpoint

import "io/fs"

// fileID returns a file's inode and device, or zeros if they are unknown.
func fileID(fs.FileInfo) (inode, device uint64) { return 0, 0 }
