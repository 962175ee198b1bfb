package doctor

import (
	"fmt"
	"time"

	"geomq/configs"
	"geomq/geo/wan"
	"geomq/internal/node/service/memory"
)

const (
	// minFiles is the number of file descriptors for clients, in addition to those of logs.
	minFiles   = 4096
	filesOfLog = 8

	// justBooted is how long a machine may take to synchronise its clock.
	justBooted = 5 * time.Minute
)

// limits checks the node's resource limits.
func (chk *checker) limits() {
	whose := "this shell's processes"
	if chk.pid != 0 {
		whose = "the node"
	}
	chk.found = append(chk.found, assessFiles(chk.Node, openFiles(chk.pid), whose), assessMemory(chk.Node, memoryLimit(chk.pid)))
}

func assessFiles(c *configs.Config, limit uint64, whose string) Finding {
	needs := uint64(minFiles + filesOfLog*memory.Parts(c))
	switch {
	case limit == 0:
		return Finding{"limits", Untried, "the open file limit is not available on this system"}
	case limit < needs:
		return Finding{"limits", Notice, fmt.Sprintf("%s may open %d files, but the node needs %d for its logs and clients: set LimitNOFILE=65536 in its systemd unit, or run ulimit -n 65536 before starting it", whose, limit, needs)}
	}
	return Finding{"limits", OK, fmt.Sprintf("%s may open %d files", whose, limit)}
}

func assessMemory(c *configs.Config, limit uint64) Finding {
	needs := int64(memory.Needed(c))
	switch {
	case limit == 0:
		return Finding{"limits", Untried, "the memory limit is not available on this system"}
	case int64(limit) < needs:
		return Finding{"limits", Notice, fmt.Sprintf("the node may use %s of memory, but with %d parts it needs %s under load: raise the limit, or the system may kill it", size(int64(limit)), memory.Parts(c), size(needs))}
	}
	return Finding{"limits", OK, fmt.Sprintf("the node may use %s of memory", size(int64(limit)))}
}

// clock checks that the clock is synchronised. Skew between nodes is checked in others.
func (chk *checker) clock() {
	is, known := synchronised()
	chk.found = append(chk.found, assessClock(is, known, uptime()))
}

func assessClock(synchronised, known bool, up time.Duration) Finding {
	switch {
	case !known:
		return Finding{"clock", Untried, "the clock's synchronisation status is not available on this system"}
	case synchronised:
		return Finding{"clock", OK, "the clock is synchronised"}
	case up > 0 && up < justBooted:
		return Finding{"clock", Notice, fmt.Sprintf("the clock is not synchronised yet; the machine started %s ago: check again in a few minutes", up.Round(time.Second))}
	}
	return Finding{"clock", Notice, "the clock is not synchronised: start chrony or systemd-timesyncd (timedatectl set-ntp true)"}
}

// congestion checks that the node can select BBR for its links.
func (chk *checker) congestion() {
	if len(chk.Node.Regions) > 1 && chk.Node.Role != configs.RoleWitness {
		chk.found = append(chk.found, assessBBR(chk.Node.Link.HostCongestion, wan.CheckBBR()))
	}
}
