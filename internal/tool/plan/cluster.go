package plan

import (
	"fmt"

	"geomq/configs"
	"geomq/internal/node/service/memory"
	"geomq/internal/sys/membudget"
)

// These are the costs of one idle broker in a cluster of three: a base, each part, and each cursor, which is one group on
// one part. They are fitted to the comparisons logs and groups of test/peers, on an AMD EPYC.
const (
	baseCores, partCores, cursorCores    = 0.045, 0.00025, 0.000007
	baseMemory, partMemory, cursorMemory = 20 << 20, 300 << 10, 8 << 10
)

// These are the largest sizes in docs/performance.md.
const (
	measuredClusterParts = 300
	measuredSingleParts  = 2000
	measuredRegions      = 16
	measuredBrokers      = 5
	measuredCursors      = 12_000
)

// Idle is what each broker of a cluster uses while no messages are published.
type Idle struct {
	Cores float64
	// Memory is in bytes. It excludes the program's file, and the index of the stored messages.
	Memory float64
}

func (l Load) partsPerLog() int { return max(l.Queues, 1) * l.Regions }
func (l Load) parts() int       { return max(l.Logs, 1) * l.partsPerLog() }
func (l Load) cursors() int     { return l.Groups * l.partsPerLog() }

func idle(l Load) *Idle {
	if l.Copies == 1 {
		return nil
	}
	parts, cursors := float64(l.parts()), float64(l.cursors())
	return &Idle{
		Cores:  baseCores + partCores*parts + cursorCores*cursors,
		Memory: baseMemory + partMemory*parts + cursorMemory*cursors,
	}
}

// CheckMemory reports a memory.limit with which the node would refuse to start.
func CheckMemory(c *configs.Config) configs.Problems {
	if _, err := memory.NewPlan(c, membudget.Limit{Bytes: int64(c.Memory.Limit), Source: membudget.FromOption}); err != nil {
		return configs.Problems{{Path: "memory.limit", Text: err.Error()}}
	}
	return nil
}

// SizeWarnings reports where a valid configuration is larger than any deployment that was measured.
func SizeWarnings(c *configs.Config) []configs.Problem {
	brokers := 1
	if c.Broker.Clustered() {
		brokers = c.Broker.Brokers
	}
	return sizeWarnings(memory.Parts(c), len(c.Regions), brokers, 0)
}

func sizeWarnings(parts, regions, brokers, cursors int) (warnings []configs.Problem) {
	check := func(path string, size, measured int, unit string) {
		if size > measured {
			text := fmt.Sprintf("%d %s exceed the %d that were measured: test this size before you rely on it", size, unit, measured)
			warnings = append(warnings, configs.Problem{Path: path, Text: text})
		}
	}
	if brokers > 1 {
		check("logs", parts, measuredClusterParts, "parts (logs × queues × regions) in a cluster")
	} else {
		check("logs", parts, measuredSingleParts, "parts (logs × queues × regions) on one broker")
	}
	check("regions", regions, measuredRegions, "regions")
	check("broker.brokers", brokers, measuredBrokers, "brokers in a cluster")
	check("groups", cursors, measuredCursors, "cursors (groups × queues × regions)")
	return warnings
}
