package chaos

import (
	"time"

	"geomq/broker/store/storetest"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit/must"
)

// allowLoss records for the checker that a node's disk has lost the writes after since. That excuses no lost message if the log has a quorum.
func (l *faultLab) allowLoss(node string, since time.Time) {
	cfg := l.configOf(node)
	if cfg.Logs[0].Mode != configs.ModeSync || cfg.Broker.Elects() { // a master may have been alone
		l.load.RecordDiskLoss(l.regions.site(l.t, node).region, since)
	}
}

// allowUnsyncedLoss is like allowLoss for a node that has lost power, which may lose writes only with flush: async.
func (l *faultLab) allowUnsyncedLoss(node string, since time.Time) {
	if l.configOf(node).Logs[0].Flush == configs.FlushAsync {
		l.allowLoss(node, since)
	}
}

func (l *faultLab) configOf(node string) *configs.Config {
	return must.Get(configs.Load(l.regions.site(l.t, node).config))(l.t)
}

// powerCut cuts the power of one node.
func powerCut(l *faultLab) fault {
	node := l.anyNode()
	var since time.Time
	return fault{name: "power cut", target: node,
		begin: func() { since = l.regions.PowerCut(l.t, l.rng, node) },
		end: func() {
			l.allowUnsyncedLoss(node, since)
			l.restart(node)
		}}
}

// powerCutEverywhere cuts the power of all nodes at once.
func powerCutEverywhere(l *faultLab) fault {
	var nodes []string
	for _, s := range l.regions.sites {
		nodes = append(nodes, s.Name)
	}
	var since time.Time
	return fault{name: "power cut everywhere", alone: true,
		begin: func() { since = l.regions.PowerCut(l.t, l.rng, nodes...) },
		end: func() {
			for _, node := range nodes {
				l.allowUnsyncedLoss(node, since)
			}
			l.restart(nodes...)
		}}
}

// oldImage snapshots a node's disk and restores the snapshot when the fault ends.
func oldImage(l *faultLab) fault {
	node := l.anyNode()
	var image *Image
	return fault{name: "old image", target: node, alone: true,
		begin: func() { image = l.regions.Image(l.t, node) },
		end: func() {
			l.regions.Kill(l.t, node)
			l.regions.RestoreImage(l.t, node, image)
			l.sleep(l.between(50*time.Millisecond, time.Second))
			l.allowLoss(node, image.Taken)
			l.restart(node)
		}}
}

// wipe erases a node's disk.
func wipe(l *faultLab) fault {
	node := l.anyNode()
	return fault{name: "wipe", target: node, alone: true,
		begin: func() {
			l.regions.Kill(l.t, node)
			l.regions.Wipe(l.t, node)
		},
		end: func() {
			l.allowLoss(node, time.Time{})
			l.restart(node)
		}}
}

// corruptChunk corrupts a chunk of any log in a killed node, but not the newest. Until there is such a chunk, it only kills a node.
func corruptChunk(l *faultLab) fault {
	node, origin, choice := l.anyNode(), l.anyRegion(), l.rng.Int()
	data := l.regions.site(l.t, node).data
	id := geo.CommitLog{Log: Log, Queue: geo.SoleQueue, Origin: geo.Region(origin)}
	chunks := storetest.Chunks(data, id)
	if len(chunks) < 2 {
		return kill(l)
	}
	offset := chunks[choice%(len(chunks)-1)].Offsets.Last
	return fault{name: "corrupt chunk", target: node, alone: true,
		begin: func() {
			l.recover() // other regions have the chunk's entries
			l.regions.Kill(l.t, node)
			storetest.Corrupt(l.t, data, id, offset)
		},
		end: func() {
			l.regions.Restart(l.t, node)
			l.recordError(l.verified()) // which finds the damage
		}}
}
