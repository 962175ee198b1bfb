//go:build !linux

package diskstall

import "os"

func syncData(file *os.File) error { return file.Sync() }

// Only Linux provides the counters of a block device.

func statisticsPath(*os.File) string { return "" }

func readWrittenSectors(string) uint64 { return 0 }
