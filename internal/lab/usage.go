package lab

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// Usage is the resource use of a running process.
type Usage struct {
	CPU    time.Duration // user and system time since its start, in steps of 10 ms
	Memory uint64        // resident bytes
}

// Usage reads the process's resource use from /proc, which only Linux has.
func (p *Process) Usage() (Usage, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Cmd.Process.Pid))
	if err != nil {
		return Usage{}, err
	}
	const utime, stime, rss = 11, 12, 21 // fields after the command name; see proc(5)
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) <= rss {
		return Usage{}, fmt.Errorf("unexpected process status %q", stat)
	}
	var user, system, pages uint64
	_, err = fmt.Sscan(fields[utime]+" "+fields[stime]+" "+fields[rss], &user, &system, &pages)
	return Usage{CPU: time.Duration(user+system) * 10 * time.Millisecond, Memory: pages * uint64(os.Getpagesize())}, err
}

// Usage returns the node's resource use. Without /proc it scrapes the node's metrics, which adds to the CPU time.
func (n *Node) Usage(ctx context.Context) (Usage, error) {
	u, err := n.Process.Usage()
	if err == nil {
		return u, nil
	}
	metrics, err := n.Get(ctx, "/metrics")
	for line := range strings.SplitSeq(string(metrics), "\n") {
		name, value, _ := strings.Cut(line, " ")
		number, _ := strconv.ParseFloat(value, 64) // comment lines do not parse
		switch name {
		case "process_cpu_seconds_total":
			u.CPU = time.Duration(number * float64(time.Second))
		case "process_resident_memory_bytes":
			u.Memory = uint64(number)
		}
	}
	return u, err
}
