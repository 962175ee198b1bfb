// Package vfstest provides a file system in memory that loses what a real disk may lose, and fails as a real one may fail.
//
//	disk := vfstest.New(seed)
//	disk.CrashAfter(n)
//	err := work(disk) // fails with ErrCrashed, unless it has fewer than n mutating operations
//	disk.PowerCut()   // or Kill
//	check(disk)
//
// A [Disk] keeps two versions of each file and directory: the cached one, which reads return, and the stored one. A sync stores
// the changes, and [Disk.PowerCut] stores a random subset of them. The seed and the sequence of calls determine every result.
//
// [RequireEverySync] proves that a test notices the removal of any one sync from a package.
//
// A Disk and its files are safe for concurrent use.
package vfstest
