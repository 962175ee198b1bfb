package vfstest

import "errors"

// ErrCrashed is the error of all operations between the crash that [Disk.CrashAfter] schedules and the next Kill or PowerCut.
var ErrCrashed = errors.New("the process has crashed")
