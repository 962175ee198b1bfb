package plan

const (
	// Memory use of an idle node, of each CommitLog, and the additional use while links catch up. See
	// docs/performance.md.
	idleMemory, logMemory, busyMemory = 60 << 20, 1 << 20, 256 << 20
	// raftMemory is the additional use of a busy broker in a cluster.
	raftMemory = 72 << 20
	// rebuildRate is the messages per second that an origin with an empty disk fetches. See docs/performance.md.
	rebuildRate = 90_000
	// rebuildBytes limits that rate for larger messages. It is maxLinkRate in uncompressed bytes per second.
	rebuildBytes = maxLinkRate * (437 + wireOverhead)
)

// Rebuild is the cost of fetching the retained messages into a region with empty disks.
type Rebuild struct {
	// OwnSeconds is the time for the region's own log, during which it rejects producers. AllSeconds is the time for the
	// logs of all origins at the same total rate.
	OwnSeconds, AllSeconds float64
	// Bandwidth is the bytes per second that these times require.
	Bandwidth float64
}

// nodeMemory returns the peak memory in bytes of a node with that many CommitLogs.
func nodeMemory(commitLogs int, clustered bool) int64 {
	peak := idleMemory + logMemory*int64(commitLogs) + busyMemory
	if clustered {
		peak += raftMemory
	}
	return peak
}

// brokerMemory returns a broker's memory in bytes.
func brokerMemory(l Load) float64 {
	return float64(nodeMemory(l.parts(), l.Copies > 1)) + float64(l.cursors())*cursorMemory
}

// rebuild estimates a rebuild, given the retained messages of each origin and the link's compression ratio.
func rebuild(l Load, retained, compression float64) Rebuild {
	if l.Regions == 1 {
		return Rebuild{}
	}
	raw := float64(l.Size) + wireOverhead
	rate := min(rebuildRate, rebuildBytes/raw)
	return Rebuild{OwnSeconds: retained / rate, AllSeconds: float64(l.Writers) * retained / rate, Bandwidth: rate * raw / compression}
}
