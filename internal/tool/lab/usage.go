package lab

import (
	"context"
	"strconv"
	"strings"
	"time"
)

// Usage is the resource use of a running process.
type Usage struct {
	CPU        time.Duration // user and system time since its start
	Memory     uint64        // resident bytes
	PeakMemory uint64        // 0 if unknown
	Writes     uint64        // write system calls since its start, to files and sockets; 0 if unknown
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
