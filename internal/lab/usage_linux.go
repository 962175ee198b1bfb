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
	size := func(name string) (kib uint64) {
		if _, value, _ := strings.Cut(string(status), name); err == nil {
			_, err = fmt.Sscan(value, &kib)
		}
		return kib << 10
	}
	u := Usage{CPU: time.Duration(cpu.Nano()), Memory: size("VmRSS:"), PeakMemory: size("VmHWM:")}
	return u, err
}
