package doctor

import (
	"fmt"
	"time"

	"geomq/configs"
)

const (
	// leastFiles is what a broker should have for clients, besides the files of its logs.
	leastFiles = 4096
	filesOfLog = 8

	// What a node takes at rest, and more of it while links catch up: see docs/performance.md.
	nodeMemory, logMemory, busyMemory = 60 << 20, 1 << 20, 256 << 20

	// justBooted is for how long a machine may take to set its clock.
	justBooted = 5 * time.Minute
)

// limits examines what the system lets the node have.
func (e *exam) limits() {
	whose := "this shell's processes"
	if e.pid != 0 {
		whose = "the node"
	}
	e.found = append(e.found, judgeFiles(e.Node, openFiles(e.pid), whose), judgeMemory(e.Node, memory(e.pid)))
}

// copies is how many CommitLogs the node holds.
func copies(c *configs.Config) (all int) {
	for _, l := range c.Logs {
		all += len(l.Origins()) * max(l.Queues, 1)
	}
	return all
}

func judgeFiles(c *configs.Config, most uint64, whose string) Finding {
	needs := uint64(leastFiles + filesOfLog*copies(c))
	switch {
	case most == 0:
		return Finding{"limits", Untried, "how many files the node may open: this system doesn't tell"}
	case most < needs:
		return Finding{"limits", Notice, fmt.Sprintf("%s may open %d files, and the node wants %d for its logs and clients: write LimitNOFILE=65536 into its systemd unit, or ulimit -n 65536 in front of it", whose, most, needs)}
	}
	return Finding{"limits", OK, fmt.Sprintf("%s may open %d files", whose, most)}
}

func judgeMemory(c *configs.Config, most uint64) Finding {
	needs := int64(nodeMemory + logMemory*copies(c) + busyMemory)
	switch {
	case most == 0:
		return Finding{"limits", Untried, "how much memory the node may use: this system doesn't tell"}
	case int64(most) < needs:
		return Finding{"limits", Notice, fmt.Sprintf("the node may use %s of memory, and with %d logs may want %s while it catches up: give it more, or the system may kill it", size(int64(most)), copies(c), size(needs))}
	}
	return Finding{"limits", OK, fmt.Sprintf("the node may use %s of memory", size(int64(most)))}
}

// clock looks whether something keeps the machine's clock right. How far it is from others' is seen there.
func (e *exam) clock() {
	is, known := synchronised()
	e.found = append(e.found, judgeClock(is, known, up()))
}

func judgeClock(synchronised, known bool, up time.Duration) Finding {
	switch {
	case !known:
		return Finding{"clock", Untried, "whether the clock is synchronised: this system doesn't tell"}
	case synchronised:
		return Finding{"clock", OK, "the clock is synchronised"}
	case up > 0 && up < justBooted:
		return Finding{"clock", Notice, fmt.Sprintf("the clock is not synchronised yet; the machine started %s ago: look again in some minutes", up.Round(time.Second))}
	}
	return Finding{"clock", Notice, "nothing synchronises the clock: start chrony or systemd-timesyncd (timedatectl set-ntp true)"}
}
