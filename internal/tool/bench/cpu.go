package bench

import (
	"fmt"
	"syscall"
	"time"
)

// cpuTime returns the CPU time of this process. Unlike wall time, it is barely affected by other load.
func cpuTime() (time.Duration, error) {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		return 0, fmt.Errorf("read the processor time: %w", err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()), nil
}
