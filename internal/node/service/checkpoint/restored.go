package checkpoint

import (
	"maps"
	"path/filepath"
	"slices"
	"time"

	"geomq/geo"
)

// RecordBackup records, in a data directory that is being restored, the time of the backup. For each log in which
// the region assigns offsets, ceilings has the offset beyond which the log must continue.
func RecordBackup(dir string, from time.Time, ceilings map[geo.CommitLog]geo.Offset) error {
	checkpoints, err := OpenCheckpoints(filepath.Join(dir, checkpointDir), nil)
	if err != nil {
		return err
	}
	for log, ceiling := range ceilings {
		if err := checkpoints.restored(log.Stream(), from, ceiling, true); err != nil {
			return err
		}
	}
	return nil
}

// RestoredMark is marked as unclean in a directory that was restored from a backup. It is not a valid name of a stream.
const RestoredMark = "restored backup"

// recordRestore records at a start that the directory is a copy, or was restored from a backup.
func recordRestore(marker *Marker, checkpoints *Checkpoints) error {
	previous := marker.Previous()
	var restored []string
	for _, stream := range slices.Sorted(maps.Keys(checkpoints.checkpoints)) {
		checkpoint, _ := checkpoints.Checkpoint(stream)
		if _, err := geo.ParseCommitLog(stream); err != nil { // a merged view
			continue
		}
		if previous.Missing && checkpoint.Backup {
			restored = append(restored, stream)
		}
		if !previous.Restored {
			continue
		}
		if err := checkpoints.restored(stream, marker.previousAt, 0, false); err != nil {
			return err
		}
	}
	if len(restored) == 0 {
		return nil
	}
	// A new broker trusts the other brokers of its cluster, but those of a restored cluster are all new.
	return marker.change(func(r *record) {
		r.UncleanLogs[RestoredMark] = "it was restored from a backup"
		for _, stream := range restored {
			r.UncleanLogs[stream] = "it was restored from a backup"
		}
	})
}

// ViewCeiling returns the offset beyond which a merged view that ends at last must continue. It is 0 unless the
// directory was restored or copied.
func (d *DataDir) ViewCeiling(view geo.CommitLog, last geo.Offset) (geo.Offset, error) {
	if _, done := d.bounded.Load(view); !done && d.copyGrowth > 0 {
		if err := d.Checkpoints.RaiseCeiling(view.Stream(), last+d.copyGrowth); err != nil {
			return 0, err
		}
		d.bounded.Store(view, true)
	}
	checkpoint, _ := d.Checkpoints.Checkpoint(view.Stream())
	return checkpoint.Ceiling, nil
}
