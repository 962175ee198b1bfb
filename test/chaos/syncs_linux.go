package chaos

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// interceptSyncs runs f on a thread whose syncs are reported to r before they happen, as are those of the processes that f starts.
// No attribute of a file or directory shows whether it was synced. After stop, those syncs fail.
//
// It uses seccomp's user notifications, which need Linux 5.5 but no privileges, and do not slow other system calls down.
func interceptSyncs(r *recorder, f func()) (stop func(), err error) {
	var stopped atomic.Bool
	var server, thread sync.WaitGroup
	thread.Go(func() {
		runtime.LockOSThread() // never unlocked, so the thread and its filter end with this goroutine
		var listener int
		if listener, err = installFilter(); err != nil {
			return
		}
		server.Go(func() { serveNotifications(listener, r, &stopped) })
		f()
	})
	thread.Wait()
	return func() {
		stopped.Store(true)
		server.Wait()
	}, err
}

// installFilter makes fsync, fdatasync, and openat with O_SYNC or O_DSYNC wait for the listener that it returns.
func installFilter() (listener int, err error) {
	const (
		load      = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
		ifEqual   = unix.BPF_JMP | unix.BPF_JEQ
		ifAnySet  = unix.BPF_JMP | unix.BPF_JSET
		number    = 0  // the offset of the system call's number in struct seccomp_data
		openFlags = 32 // and that of its third argument
	)
	filter := []unix.SockFilter{ // a jump skips Jt instructions if its condition holds, and otherwise Jf
		{Code: load, K: number},
		{Code: ifEqual, K: unix.SYS_FSYNC, Jt: 4},
		{Code: ifEqual, K: unix.SYS_FDATASYNC, Jt: 3},
		{Code: ifEqual, K: unix.SYS_OPENAT, Jf: 3},
		{Code: load, K: openFlags},
		{Code: ifAnySet, K: unix.O_DSYNC, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, errno
	}
	return int(fd), nil
}

// notification is struct seccomp_notif.
type notification struct {
	id            uint64
	thread, flags uint32
	number, arch  uint32
	address       uint64
	args          [6]uint64
}

// response is struct seccomp_notif_resp.
type response struct {
	id, value    uint64
	errno, flags uint32
}

// serveNotifications reports one system call at a time, until no thread has the filter or stopped is set.
func serveNotifications(listener int, r *recorder, stopped *atomic.Bool) {
	defer unix.Close(listener)
	ioctl := func(request uintptr, argument unsafe.Pointer) bool {
		for {
			if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), request, uintptr(argument)); errno != unix.EINTR {
				return errno == 0 // it fails if a signal has interrupted the caller
			}
		}
	}
	for !stopped.Load() {
		events := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		_, _ = unix.Poll(events, int(scanInterval.Milliseconds())) // an interruption is like a timeout
		if events[0].Revents&unix.POLLHUP != 0 {
			return
		}
		var call notification
		if events[0].Revents&unix.POLLIN == 0 || !ioctl(unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&call)) {
			continue
		}
		if call.number == unix.SYS_OPENAT {
			r.noteSynchronousOpen(readPath(call.thread, call.args[1]), int(call.args[2]), os.FileMode(call.args[3]))
		} else {
			r.noteSync(fmt.Sprintf("/proc/%d/fd/%d", call.thread, call.args[0]), time.Now())
		}
		ioctl(unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&response{id: call.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}))
	}
}

// readPath returns the string at an address of a thread, or "" if that thread has been killed.
func readPath(thread uint32, address uint64) string {
	memory, err := os.Open(fmt.Sprintf("/proc/%d/mem", thread))
	if err != nil {
		return ""
	}
	defer memory.Close()
	text := make([]byte, unix.PathMax)
	_, _ = memory.ReadAt(text, int64(address)) // it may reach the end of the mapping
	path, _, _ := bytes.Cut(text, []byte{0})
	return string(path)
}
