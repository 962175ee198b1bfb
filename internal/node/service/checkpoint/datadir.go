package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"geomq/broker/server/datadir"
	"geomq/geo"
	"geomq/geo/saved"
	"geomq/internal/sys"
)

// DataDir is the crash recovery state of a data directory.
type DataDir struct {
	Marker      *Marker
	Checkpoints *Checkpoints
	// shared indicates that a majority of brokers stores every entry, so a log that was never open here may have been
	// open elsewhere.
	shared bool
	// standalone indicates a copy that was restored beside its deployment, whose other regions it never reaches.
	standalone bool
	// copyGrowth is the geo.GrowthBound of a directory that this start found to be a copy, and bounded has the views
	// whose checkpoints allow for it.
	copyGrowth geo.Offset
	bounded    sync.Map

	mu      sync.Mutex // guards pending
	pending []string   // replicas waiting to be settled
}

const checkpointDir = "notes"

// settleDelay is how long a replica waits to be batched with others.
const settleDelay = time.Second

// SettleReplica records that a replica has no missing entries in its middle. Calls are batched, because there may be
// many replicas, and origin logs in recovery write to the same file.
func (d *DataDir) SettleReplica(ctx context.Context, log geo.CommitLog) error {
	if d.Marker.settled([]string{log.Stream()}) {
		return nil
	}
	d.mu.Lock()
	d.pending = append(d.pending, log.Stream())
	d.mu.Unlock()
	if !sys.Sleep(ctx, settleDelay) {
		return nil // the next start checks again
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.pending) == 0 {
		return nil // another call has written the batch
	}
	streams := d.pending
	d.pending = nil
	return d.Marker.Settle(streams...)
}

// SharedSafe reports whether a clustered log cannot have lost its tail. Its leader has what a majority had, but if the
// leader lost power, the others may have too. The log then stays unclean, across restarts, until it has been seen open.
func (d *DataDir) SharedSafe(log geo.CommitLog) bool {
	return !d.Marker.MarkedUnclean(log.Stream()) && (d.Marker.Previous().Missing || !d.Marker.Unclean(log.Stream()))
}

// SharedVerified is like SharedSafe, but also requires that the volume cannot have been reverted, as those of all brokers may be.
func (d *DataDir) SharedVerified(log geo.CommitLog) bool {
	return d.SharedSafe(log) && d.Marker.Unverified(log.Stream()).IsZero()
}

// MayBeOutdated reports whether a log may have continued after the state that this directory has, and has not been open since.
func (d *DataDir) MayBeOutdated(stream string) bool {
	checkpoint, _ := d.Checkpoints.Checkpoint(stream)
	return checkpoint.isStale() || !d.Marker.Unverified(stream).IsZero()
}

// Followed records that another broker has opened a clustered log.
func (d *DataDir) Followed(log geo.CommitLog) error {
	if !d.Marker.Unclean(log.Stream()) && d.Marker.Unverified(log.Stream()).IsZero() {
		return nil
	}
	return d.Marker.Settle(log.Stream())
}

// MarkTailLost records that the newest entries of a log are missing from its files. A log that is unclean already keeps its reason.
func (d *DataDir) MarkTailLost(log geo.CommitLog) error {
	if d.Marker.Unclean(log.Stream()) {
		return nil
	}
	return d.Marker.MarkUnclean(log.Stream(), "its newest entries are missing from its files, or corrupt")
}

// OpenDataDir reads the state that an earlier run left in the data directory, and marks the directory as in use.
func OpenDataDir(dir string, region geo.Region, shared bool, flushed func(stream string) bool) (*DataDir, error) {
	if err := SetAside(dir); err != nil {
		return nil, err
	}
	marker, err := Open(dir)
	if err != nil {
		return nil, err
	}
	if marker.Previous().SyncFailed {
		if err := resync(dir, datadir.Resync); err != nil {
			return nil, err
		}
	}
	checkpoints, err := OpenCheckpoints(filepath.Join(dir, checkpointDir), flushed)
	if err == nil {
		err = recordRestore(marker, checkpoints) // first: once the marker is written, the next start detects nothing
	}
	if err == nil {
		err = marker.Claim(string(region))
	}
	if err != nil {
		return nil, err
	}
	t := &DataDir{Marker: marker, Checkpoints: checkpoints, shared: shared}
	_, err = os.Stat(filepath.Join(dir, saved.AbsentVoters))
	t.standalone = err == nil
	if marker.Previous().Restored {
		t.copyGrowth = geo.GrowthBound(time.Since(marker.previousAt))
	}
	return t, marker.MarkRunning()
}

// ResyncTails ensures that the last messages that a killed process has written to clients' streams are on the disk.
func ResyncTails(dir string) error { return resync(dir, datadir.ResyncTails) }

// resync calls rewrite while no other process uses the directory.
func resync(dir string, rewrite func(dir string) error) error {
	lock, err := datadir.Lock(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := rewrite(dir); err != nil {
		return fmt.Errorf("sync the last writes of the previous run: %w; check the volume and the kernel log, and start the node again", err)
	}
	return nil
}

// Close records a clean shutdown. The broker must have been closed.
func (d *DataDir) Close(dir string) error {
	if err := FsyncTree(dir); err != nil {
		err = fmt.Errorf("sync %s to disk; the next start will treat this shutdown as a crash: %w", dir, err)
		if datadir.IsSyncFailure(err) {
			return errors.Join(err, d.Marker.MarkSyncFailed())
		}
		return err
	}
	return d.Marker.MarkClean()
}

// FillFacts fills in what is known about a log's tail. alone indicates that only one broker of a cluster stores it.
func (d *DataDir) FillFacts(f *Facts, alone bool) {
	f.TailSafe, f.UncleanReason = d.Marker.TailSafe(f.Log.Stream())
	if d.shared && !alone {
		f.TailSafe = d.SharedSafe(f.Log)
	}
	checkpoint, known := d.Checkpoints.Checkpoint(f.Log.Stream())
	f.Checkpoint = Bounds{Known: known, Seen: checkpoint.Seen, Ceiling: checkpoint.Ceiling, Stale: checkpoint.isStale(), Removed: checkpoint.Removed}
	f.RestoredFrom = checkpoint.RestoredFrom
	f.Unverified = d.Marker.Unverified(f.Log.Stream())
	isNew, caughtUp := d.Marker.New()
	f.HasAllLogs = !isNew || caughtUp || d.standalone
	if !known && f.HasAllLogs && !d.standalone {
		f.Unverified = d.Marker.Remounted()
	}
	f.Now = time.Now()
	f.Backup = checkpoint.Backup
	f.Checkpoint.Flushed = checkpoint.Flushed && !d.Marker.MarkedUnclean(f.Log.Stream())
	if !f.Log.Control() { // control logs grow slowly
		f.Margin = Margin
	}
}

// Settle records that a log is open, and its last offset. It is called before producers are admitted.
func (d *DataDir) Settle(log geo.CommitLog, end geo.Offset) error {
	// The marker is written first: a crash in between must not leave a checkpoint for a log that appears never to have
	// been open. Nothing writes to the log until both are stored.
	if err := d.Marker.Settle(log.Stream()); err != nil {
		return err
	}
	return d.Checkpoints.Seen(log.Stream(), end, 0)
}

// DamagedDir has the original files of the JetStream streams that were repaired, by stream.
const DamagedDir = "damaged"

// RepairedOriginals lists those in a data directory.
func RepairedOriginals(dir string) (paths []string) {
	entries, _ := os.ReadDir(filepath.Join(dir, DamagedDir)) // usually absent
	for _, entry := range entries {
		paths = append(paths, filepath.Join(dir, DamagedDir, entry.Name()))
	}
	return paths
}
