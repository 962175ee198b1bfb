//go:build !unix

package sys

import "io/fs"

func copyOwner(string, fs.FileInfo) error { return nil }
