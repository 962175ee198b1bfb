package integrity

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"geomq/broker/server/datadir"
	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/sys"
)

const (
	// A running node verifies the streams every verifyInterval. It also pauses after each stream, for verifyPause and
	// for as long as reading it takes at verifyRate bytes per second.
	verifyInterval = 10 * time.Second
	verifyPause    = 20 * time.Millisecond
	verifyRate     = 256 << 10
	// evictInterval is how often a pass reads the disk instead of the page cache.
	evictInterval = 10 * time.Minute
	// confirmDelay separates two readings of a damaged stream. The first may have overlapped with a write.
	confirmDelay = time.Second
	// keepDamaged is how long the original files of a repaired stream are kept.
	keepDamaged = 7 * 24 * time.Hour
)

// mirrors returns the streams that buckets derive from their logs.
func (c *Checker) mirrors() []datadir.Store {
	streams, _ := datadir.AppStreams(c.cfg.Data) // checkAccess reports an unreadable directory
	return slices.DeleteFunc(streams, func(stream datadir.Store) bool { return !isMirror(stream) })
}

// isMirror returns false for a client's own bucket, and for one whose configuration cannot be read.
func isMirror(stream datadir.Store) bool {
	if !strings.HasPrefix(stream.Name(), "KV_") {
		return false
	}
	_, mirrors := stream.Layout()
	source, err := geo.ParseCommitLog(mirrors)
	return err == nil && source.Compacted()
}

// repairStores repairs the damaged mirrors and Raft groups.
func (c *Checker) repairStores() error {
	if c.cfg.Clustered && c.cfg.Marker.Previous().MayHaveLostWrites() {
		// All brokers may have lost power, and must not all discard their copies. Run finds what the server leaves.
		return nil
	}
	for _, stream := range c.mirrors() {
		if err := c.checkStream(stream); err != nil {
			return fmt.Errorf("stream %s: %w", stream.Name(), err)
		}
	}
	for _, group := range datadir.Groups(c.cfg.Data) {
		if err := c.checkGroup(group); err != nil {
			return fmt.Errorf("group %s: %w", group.Name(), err)
		}
	}
	return nil
}

func (c *Checker) checkStream(stream datadir.Store) error {
	previous := c.cfg.Marker.Previous()
	damage, err := stream.Verify(previous.Clean && !previous.Restored)
	if damage == nil {
		c.warnUnreadable(stream, err)
		return nil
	}
	if damage.Tail && previous.MayHaveLostWrites() {
		return nil // the server removes an incomplete record
	}
	return c.repairStore(stream, *damage)
}

func (c *Checker) checkGroup(group datadir.Store) error {
	snapshot, err := group.CorruptSnapshot()
	c.warnUnreadable(group, err)
	if snapshot != "" {
		c.reportStore(group, "its snapshot "+snapshot+" is corrupt")
		return c.setAside(group, os.Rename)
	}
	damage, err := group.Verify(false)
	if damage == nil {
		c.warnUnreadable(group, err)
		return nil
	}
	return c.repairStore(group, *damage)
}

// warnUnreadable logs err unless it is nil. The files may be intact, for example if they belong to another user, so
// they are left to the broker.
func (c *Checker) warnUnreadable(store datadir.Store, err error) {
	if err != nil {
		c.cfg.Log.Warn("could not verify the files of a stream or Raft group", "name", store.Name(), "error", err)
	}
}

func describe(d datadir.Damage) string {
	switch {
	case d.Block == 0:
		return "its message files are missing"
	case d.Missing:
		return fmt.Sprintf("its file %d.blk is missing", d.Block)
	}
	return fmt.Sprintf("its file %d.blk is corrupt or truncated at byte %d", d.Block, d.Position)
}

func (c *Checker) reportStore(store datadir.Store, problem string) {
	c.report(fmt.Sprintf("%s was damaged: %s; it is being rebuilt from another copy (the original files are in %s)", store.Name(), problem, c.damagedDir(store.Name())))
}

// repairStore removes a damaged store. The server then copies it from another broker, or from the log that it mirrors.
func (c *Checker) repairStore(store datadir.Store, damage datadir.Damage) error {
	c.repaired[store] = damage
	c.reportStore(store, describe(damage))
	if !c.cfg.Clustered || !damage.Tail || damage.Missing {
		return c.setAside(store, os.Rename)
	}
	// Full disks can leave an incomplete record on all brokers, which must not all lose their copies.
	if err := c.setAside(store, linkBlocks); err != nil {
		return err
	}
	return store.Truncate(damage)
}

func (c *Checker) damagedDir(name string) string {
	return filepath.Join(c.cfg.Data, checkpoint.DamagedDir, name)
}

// setAside moves or links a store's files to the directory "damaged", where they replace those of an earlier repair.
func (c *Checker) setAside(store datadir.Store, transfer func(from, to string) error) error {
	dir := c.damagedDir(store.Name())
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return err
	}
	if err := transfer(string(store), dir); err != nil {
		return err
	}
	return os.Chtimes(dir, time.Time{}, time.Now())
}

// linkBlocks creates a directory with hard links to a store's block files. It needs no space for their content.
func linkBlocks(from, to string) error {
	files, err := os.ReadDir(filepath.Join(from, "msgs"))
	if err != nil {
		return err
	}
	if err := os.Mkdir(to, 0o700); err != nil {
		return err
	}
	for _, file := range files {
		if err := os.Link(filepath.Join(from, "msgs", file.Name()), filepath.Join(to, file.Name())); err != nil {
			return err
		}
	}
	return sys.Fsync(to)
}

// expireDamaged removes the original files of old repairs.
func (c *Checker) expireDamaged() {
	entries, _ := os.ReadDir(c.damagedDir("")) // usually absent
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && time.Since(info.ModTime()) > keepDamaged {
			_ = os.RemoveAll(c.damagedDir(entry.Name())) // the next pass tries again
		}
	}
}

// awaitDamage verifies the streams repeatedly, and describes the first damage. It returns "" when ctx is cancelled. Raft
// logs are left to the next start, which is when the server reads them.
func (c *Checker) awaitDamage(ctx context.Context) string {
	var evicted time.Time
	for sys.Sleep(ctx, verifyInterval) {
		c.expireDamaged()
		fromDisk := time.Since(evicted) >= evictInterval
		if fromDisk {
			evicted = time.Now()
		}
		for _, stream := range c.mirrors() {
			if fromDisk {
				stream.Evict()
			}
			damage := confirmedDamage(ctx, stream)
			if damage != nil && c.restartHelps(stream, *damage) {
				return stream.Name() + ": " + describe(*damage)
			}
			if !sys.Sleep(ctx, verifyPause+time.Duration(stream.Size()/verifyRate)*time.Second) {
				return ""
			}
		}
	}
	return ""
}

// restartHelps reports whether a restart would repair damage that was found while the node runs.
func (c *Checker) restartHelps(stream datadir.Store, damage datadir.Damage) bool {
	if earlier, tried := c.repaired[stream]; tried && earlier == damage {
		return false
	}
	// A full disk leaves an incomplete record, and has no space for a repair.
	return c.cfg.Writable()
}

// confirmedDamage returns the damage that two readings find at the same place. A failing disk is reported elsewhere, so
// it ignores errors.
func confirmedDamage(ctx context.Context, stream datadir.Store) *datadir.Damage {
	first, _ := stream.Verify(false)
	if first == nil || !sys.Sleep(ctx, confirmDelay) {
		return nil
	}
	second, _ := stream.Verify(false)
	if second == nil || second.Block != first.Block || second.Position != first.Position {
		return nil
	}
	return second
}
