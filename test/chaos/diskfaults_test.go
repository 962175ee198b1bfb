package chaos

import (
	"maps"
	"slices"
	"time"

	"geomq/broker"
	"geomq/broker/store/storetest"
	"geomq/geo"
)

// powerCut cuts the power of one region.
func powerCut(l *faultLab) fault {
	region := l.anyRegion()
	var since time.Time
	return fault{name: "power cut", target: region,
		begin: func() { since = l.regions.PowerCut(l.t, l.rng, region) },
		end: func() {
			l.load.RecordDiskLoss(region, since)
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
				l.load.RecordDiskLoss(name, since)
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

// damageBlock removes a full block file of any log in a killed region, truncates it, or flips one of its bits. Until there is
// such a file, it only kills the region.
func damageBlock(l *faultLab) fault {
	region, origin := l.anyRegion(), l.anyRegion()
	names := slices.Sorted(maps.Keys(blockDamages))
	name, choice := names[l.rng.IntN(len(names))], l.rng.Int()
	files := fullBlocks(l.t, l.regions, region, origin)
	damage := func() { blockDamages[name](l.t, files[choice%len(files)], choice) }
	if broker.UsesEngine {
		data, id := l.regions.site(l.t, region).data, geo.CommitLog{Log: Log, Queue: geo.SoleQueue, Origin: geo.Region(origin)}
		chunks := storetest.Chunks(data, id)
		if len(chunks) < 2 {
			return kill(l)
		}
		offset := chunks[choice%(len(chunks)-1)].Offsets.Last
		name = "corrupt chunk"
		damage = func() { storetest.Corrupt(l.t, data, id, offset) }
	} else if len(files) == 0 {
		return kill(l)
	}
	return fault{name: name, target: region, alone: true,
		begin: func() {
			l.recover() // other regions have the file's entries
			l.regions.Kill(l.t, region)
			damage()
		},
		end: func() {
			l.regions.Restart(l.t, region)
			l.recordError(l.verified()) // which also finds a flipped bit
		}}
}
