package lease

import (
	"syscall"
	"time"
	"unsafe"
)

// clockBoottime is CLOCK_BOOTTIME from linux/time.h, a monotonic clock that includes system suspend.
const clockBoottime = 7

type boottime struct{}

func boot() Clock {
	if _, err := read(); err != 0 { // kernels before 2.6.39, some sandboxes
		return runtimeClock{time.Now()}
	}
	return boottime{}
}

// Now cannot fail, because boot has tested the system call.
func (boottime) Now() time.Duration {
	now, _ := read()
	return now
}

func read() (time.Duration, syscall.Errno) {
	var now syscall.Timespec
	_, _, err := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&now)), 0)
	return time.Duration(now.Nano()), err
}
