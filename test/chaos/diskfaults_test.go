package chaos

import (
	"time"

	"geomq/broker/store/storetest"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit/must"
)

// allowUnsyncedLoss tells the checker that a region has lost power. That excuses a lost message only with flush: async.
func (l *faultLab) allowUnsyncedLoss(region string, since time.Time) {
	c := must.Get(configs.Load(l.regions.site(l.t, region).config))(l.t)
	if c.Logs[0].Flush == configs.FlushAsync {
		l.load.RecordDiskLoss(region, since)
	}
}

// powerCut cuts the power of one region.
func powerCut(l *faultLab) fault {
	region := l.anyRegion()
	var since time.Time
	return fault{name: "power cut", target: region,
		begin: func() { since = l.regions.PowerCut(l.t, l.rng, region) },
		end: func() {
			l.allowUnsyncedLoss(region, since)
			l.regions.Restart(l.t, region)
		}}
}

// powerCutEverywhere cuts the power of all regions at once.
func powerCutEverywhere(l *faultLab) fault {
	var names []string
	for _, r := range l.regions.All() {
		names = append(names, r.Name)
	}
	var since time.Time
	return fault{name: "power cut everywhere", alone: true,
		begin: func() { since = l.regions.PowerCut(l.t, l.rng, names...) },
		end: func() {
			for _, name := range names {
				l.allowUnsyncedLoss(name, since)
				l.regions.Launch(l.t, name)
			}
			for _, name := range names {
				l.regions.site(l.t, name).awaitReady(l.t)
			}
		}}
}

// oldImage snapshots a region's disk and restores the snapshot when the fault ends.
func oldImage(l *faultLab) fault {
	region := l.anyRegion()
	var image *Image
	return fault{name: "old image", target: region, alone: true,
		begin: func() { image = l.regions.Image(l.t, region) },
		end: func() {
			l.regions.Kill(l.t, region)
			l.regions.RestoreImage(l.t, region, image)
			l.sleep(l.between(50*time.Millisecond, time.Second))
			l.load.RecordDiskLoss(region, image.Taken)
			l.regions.Restart(l.t, region)
		}}
}

// wipe erases a region's disk.
func wipe(l *faultLab) fault {
	region := l.anyRegion()
	return fault{name: "wipe", target: region, alone: true,
		begin: func() {
			l.regions.Kill(l.t, region)
			l.regions.Wipe(l.t, region)
		},
		end: func() {
			l.load.RecordDiskLoss(region, time.Time{})
			l.regions.Restart(l.t, region)
		}}
}

// corruptChunk corrupts a chunk of any log in a killed region, but not the newest. Until there is such a chunk, it only kills a node.
func corruptChunk(l *faultLab) fault {
	region, origin, choice := l.anyRegion(), l.anyRegion(), l.rng.Int()
	data := l.regions.site(l.t, region).data
	id := geo.CommitLog{Log: Log, Queue: geo.SoleQueue, Origin: geo.Region(origin)}
	chunks := storetest.Chunks(data, id)
	if len(chunks) < 2 {
		return kill(l)
	}
	offset := chunks[choice%(len(chunks)-1)].Offsets.Last
	return fault{name: "corrupt chunk", target: region, alone: true,
		begin: func() {
			l.recover() // other regions have the chunk's entries
			l.regions.Kill(l.t, region)
			storetest.Corrupt(l.t, data, id, offset)
		},
		end: func() {
			l.regions.Restart(l.t, region)
			l.recordError(l.verified()) // which finds the damage
		}}
}
