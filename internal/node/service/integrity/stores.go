package integrity

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"geomq/broker/server/datadir"
	"geomq/geo"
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

	deletionsJournal = "GEOMQ-DELETIONS"
)

// A remedy is the way in which a damaged stream is repaired.
type remedy int

const (
	// unchecked streams are the ordinary logs, and those of clients.
	unchecked remedy = iota
	// discard removes the stream. The server copies it from another broker, or from the stream that it mirrors.
	discard
	// truncate removes everything from the damage onwards. The stream is then behind its source, and catches up.
	truncate
	// dropInvalid removes only the invalid records, because the others may exist nowhere else.
	dropInvalid
)

var outcomes = map[remedy]string{
	discard:     "it is being rebuilt from another copy",
	truncate:    "its records from there on are being fetched or computed again",
	dropInvalid: "its readable records were kept, and the others are lost unless another region has them",
}

// remedyFor returns the remedy for a stream.
func (c *Checker) remedyFor(stream datadir.Store) remedy {
	name := stream.Name()
	log, err := geo.ParseCommitLog(name)
	isLog := err == nil
	isBucket := strings.HasPrefix(name, "KV_")
	switch {
	case isLog && !log.Compacted():
		return unchecked
	case !isLog && !isBucket && !strings.HasPrefix(name, "GEOMQ-"):
		return unchecked
	}
	replicas, mirrors := stream.Layout()
	if isBucket {
		if source, err := geo.ParseCommitLog(mirrors); err != nil || !source.Compacted() {
			return unchecked // a client's own bucket
		}
	}
	switch {
	case replicas == 0:
		return unchecked // it is being created or removed, or its configuration must be repaired first
	case isBucket, replicas > 1:
		return discard
	case strings.HasPrefix(name, "GEOMQ-SEALS-"):
		return truncate
	case isLog && (log.Origin != c.cfg.Region || c.cfg.Replicated()):
		return truncate
	}
	return dropInvalid
}

// repairStores repairs the damaged streams and Raft groups.
func (c *Checker) repairStores() error {
	if c.cfg.Clustered && c.cfg.Marker.Previous().MayHaveLostWrites() {
		// All brokers may have lost power, and must not all discard their copies. Run finds what the server leaves.
		return nil
	}
	for _, stream := range datadir.AppStreams(c.cfg.Data) {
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
	how := c.remedyFor(stream)
	if how == unchecked {
		return nil
	}
	previous := c.cfg.Marker.Previous()
	damage, err := stream.Verify(previous.Clean && !previous.Restored)
	if damage == nil {
		c.warnUnreadable(stream, err)
		return nil
	}
	if damage.Tail && previous.MayHaveLostWrites() {
		return nil // the server removes an incomplete record, and all logs are unclean
	}
	return c.repairStore(stream, *damage, how)
}

func (c *Checker) checkGroup(group datadir.Store) error {
	snapshot, err := group.CorruptSnapshot()
	c.warnUnreadable(group, err)
	if snapshot != "" {
		c.reportStore(group, "its snapshot "+snapshot+" is corrupt", discard)
		return c.setAside(group, os.Rename)
	}
	damage, err := group.Verify(false)
	if damage == nil {
		c.warnUnreadable(group, err)
		return nil
	}
	return c.repairStore(group, *damage, discard)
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
		return "its block files are missing"
	case d.Missing:
		return fmt.Sprintf("its file %d.blk is missing", d.Block)
	}
	return fmt.Sprintf("its file %d.blk is corrupt or truncated at byte %d", d.Block, d.Position)
}

func (c *Checker) reportStore(store datadir.Store, problem string, how remedy) {
	c.report(fmt.Sprintf("%s was damaged: %s; %s (the original files are in %s)", store.Name(), problem, outcomes[how], c.damagedDir(store.Name())))
}

func (c *Checker) repairStore(stream datadir.Store, damage datadir.Damage, how remedy) error {
	if how == discard && c.cfg.Clustered && damage.Tail && !damage.Missing {
		how = truncate // full disks can leave an incomplete record on all brokers
	}
	c.repaired[stream] = damage
	c.reportStore(stream, describe(damage), how)
	if how == discard {
		return c.setAside(stream, os.Rename)
	}
	// The logs are marked first. After a crash, the repaired stream would look intact.
	if err := c.markUnclean(stream); err != nil {
		return err
	}
	if err := c.setAside(stream, linkBlocks); err != nil {
		return err
	}
	if how == truncate {
		return stream.Truncate(damage)
	}
	return stream.DropInvalid()
}

// markUnclean makes the region's logs that depend on a stream recover as after a power failure. They then fetch what
// other regions have, and reuse neither offsets nor the numbers of deletions.
func (c *Checker) markUnclean(damaged datadir.Store) error {
	var logs []string
	for _, stream := range datadir.AppStreams(c.cfg.Data) {
		log, err := geo.ParseCommitLog(stream.Name())
		if err != nil || log.Origin != c.cfg.Region {
			continue
		}
		lostDeletions := damaged.Name() == deletionsJournal && !log.Compacted()
		if stream == damaged || lostDeletions {
			logs = append(logs, stream.Name())
		}
	}
	if len(logs) == 0 {
		return nil
	}
	return c.cfg.Marker.MarkAllUnclean(logs, "a file of "+damaged.Name()+" was damaged")
}

func (c *Checker) damagedDir(name string) string { return filepath.Join(c.cfg.Data, "damaged", name) }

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
		for _, stream := range datadir.AppStreams(c.cfg.Data) {
			if c.remedyFor(stream) == unchecked {
				continue
			}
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
