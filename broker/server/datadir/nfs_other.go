//go:build !linux

package datadir

// isNFS does not detect NFS, because other systems are supported only for development.
var isNFS = func(string) (bool, error) { return false, nil }
