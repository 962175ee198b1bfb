package lab

import (
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Usage returns the process's resource use.
func (p *Process) Usage() (Usage, error) {
	pid := p.Cmd.Process.Pid
	var cpu unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|2), &cpu); err != nil { // the clock that clock_getcpuclockid(3) returns
		return Usage{}, fmt.Errorf("read the CPU time of process %d: %w", pid, err)
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return Usage{}, err
	}
	u := Usage{CPU: time.Duration(cpu.Nano()), Memory: counter(status, "VmRSS:") << 10, PeakMemory: counter(status, "VmHWM:") << 10}
	if u.Memory == 0 {
		return u, fmt.Errorf("process %d has exited", pid)
	}
	io, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid)) // absent if the kernel has no I/O accounting
	u.Writes = counter(io, "syscw:")
	return u, nil
}

// counter returns the number after a label in a file of /proc, or 0 if there is none.
func counter(file []byte, label string) (n uint64) {
	_, value, _ := strings.Cut(string(file), label)
	_, _ = fmt.Sscan(value, &n)
	return n
}
