package blocks

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
	"geomq/geo"
)

// storedLog is a log in a data directory on which no server is running.
type storedLog struct {
	private.Files
	id     geo.CommitLog
	config server.StreamConfig
}

func (l storedLog) dir() string { return string(l.Files) }

// storedLogs returns the logs that are not compacted. It skips those with an unreadable configuration.
func storedLogs(data string) (logs []storedLog) {
	streams, _ := os.ReadDir(datadir.Streams(data))
	for _, stream := range streams {
		id, err := geo.ParseLogOrView(stream.Name())
		if err != nil || id.Compacted() {
			continue
		}
		dir := datadir.Stream(data, stream.Name())
		var info server.FileStreamInfo
		if text, err := os.ReadFile(filepath.Join(dir, server.JetStreamMetaFile)); err == nil {
			_ = json.Unmarshal(text, &info) // the server or datadir.Repair reports it
		}
		logs = append(logs, storedLog{private.Files(dir), id, info.StreamConfig})
	}
	return logs
}

// RecoverIndexes replaces the indexes of all streams after an unclean shutdown, and reports whether there are any streams.
// If the page cache has survived, boot identifies it, and logs with a checkpoint get a current index. All other indexes are
// dropped, as by datadir.DropIndexes.
func RecoverIndexes(data, boot string, log *slog.Logger) (found bool, err error) {
	logs := map[string]storedLog{}
	for _, l := range storedLogs(data) {
		logs[l.id.Stream()] = l
	}
	return datadir.DropIndexes(data, func(stream string) (keep bool, err error) {
		l, isLog := logs[stream]
		if !isLog {
			return false, nil
		}
		record := readBounds(l.dir())
		if boot == "" && record != (boundsRecord{}) {
			record = record.afterPowerCut()
			if err := writeBounds(l.dir(), record); err != nil {
				return false, err
			}
		}
		// A new index would begin after a lost front.
		index, _ := l.Index() // the record is sufficient
		if err := l.noteLostFront(knownBounds(record, index)); err != nil {
			return false, err
		}
		// Reindex would remove an incomplete last record, which Prepare must see if no kill explains it.
		if tail, _ := l.Tail(); boot != "" && !tail.Corrupt {
			if err = l.Reindex(boot); err == nil {
				return true, nil
			}
			if !errors.Is(err, fs.ErrNotExist) {
				log.Info("reading the whole log, because its checkpoint cannot be used", "log", stream, "reason", err)
			}
		}
		return false, l.DropCheckpoint()
	})
}

// Prepare inspects the files before a server starts, so that the server neither erases intact entries nor hides a loss. thorough makes it
// check all files, because the previous server failed on a compressed one. It fails if a loss could not be recorded.
func (m *Manager) Prepare(thorough bool) error {
	fronts := map[string]front{}
	atStart := map[string]*startState{}
	for _, l := range storedLogs(m.cfg.Data) {
		if state, ok := m.startStateOf(l); ok {
			atStart[l.id.Stream()] = state
		}
		if err := m.prepare(l, thorough); err != nil {
			return fmt.Errorf("record the damage to %s: %w", l.id, err)
		}
		if noted := l.readFront(); noted.Len() > 0 {
			fronts[l.id.Stream()] = front{Range: noted, saved: true}
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fronts = fronts
	m.atStart = atStart
	clear(m.guards)
	clear(m.checkpoints)
	return nil
}

// prepare records the losses of one log, and only then changes its files, because that removes the evidence.
func (m *Manager) prepare(l storedLog, thorough bool) error {
	index, _ := l.Index() // the server rebuilds it
	known := knownBounds(readBounds(l.dir()), index)
	tail, err := l.Tail()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.cfg.Log.Warn("could not check the block files of a log", "log", l.id.String(), "error", err)
		return nil
	}
	// Raft restores the tail of a log with several copies.
	if l.config.Replicas <= 1 {
		if err := m.checkTail(l, known, tail); err != nil {
			return err
		}
	}
	if err := l.noteLostFront(known); err != nil {
		return err
	}
	if tail.Last < index.Bounds.End {
		// The server would take the end from the index and write a tombstone for it, which deletes that entry after its repair.
		if err := l.DropIndex(); err != nil {
			return err
		}
		index.Current = false
	}
	salvagesNewest := !tail.Intact && m.cfg.RepairsInPlace
	usesIndex := index.Current && index.Complete && !salvagesNewest && !thorough
	if err := m.salvage(l, usesIndex); err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.cfg.Log.Warn("could not check the block files of a log", "log", l.id.String(), "error", err)
	}
	return nil
}

// checkTail reports a log that has lost its newest entries.
func (m *Manager) checkTail(l storedLog, known private.Bounds, tail private.Tail) error {
	if (tail.Last < known.End || tail.Corrupt) && m.cfg.TailLost != nil {
		m.cfg.Log.Error("the newest entries of a log are missing or corrupt", "log", l.id.String(), "last_readable", tail.Last, "last_recorded", known.End)
		if err := m.cfg.TailLost(l.id); err != nil {
			return err
		}
	}
	// Without any file, a replica would ask for its very first offset again, which its origin may have trimmed long ago.
	role, _ := streams.RoleOf(&l.config)
	end := max(known.End, max(known.Floor, 1)-1)
	if role == streams.Replica && tail.Last == 0 && end > 0 {
		return l.Restart(end, known.EndBlock)
	}
	return nil
}

// salvage makes the corrupt files readable that the server will read at its start. With an index, that is necessary only for the
// compressed ones among a few files. The server announces a corrupt plain file before it truncates it.
func (m *Manager) salvage(l storedLog, usesIndex bool) error {
	numbers, err := l.Blocks()
	if err != nil {
		return err
	}
	if usesIndex {
		numbers = slices.DeleteFunc(l.readAtStart(numbers), func(number uint32) bool { return !l.Compressed(number) })
	}
	var errs []error
	found := false
	for _, number := range numbers {
		corrupt, err := l.Salvage(number, 0)
		if err != nil {
			errs = append(errs, fmt.Errorf("block %d: %w", number, err))
		}
		if corrupt && !found {
			errs = append(errs, l.DropIndex(), l.DropCheckpoint()) // they list the corrupt entries as present
			found = true
		}
		if corrupt {
			m.logCorrupt(l.id, number)
		}
	}
	if found && usesIndex {
		errs = append(errs, m.salvage(l, false))
	}
	return errors.Join(errs...)
}

func (m *Manager) logCorrupt(id geo.CommitLog, number uint32) {
	m.cfg.Log.Error("a block file is corrupt; its intact entries are kept, and the others will be fetched from another holder",
		"log", id.String(), "file", fmt.Sprint(number, ".blk"))
}

// readAtStart returns the blocks that a server with a current index reads: the oldest for retention, and the newest for their
// message IDs. A full block's file is last modified after its newest message, so the selection errs towards too many new blocks.
func (l storedLog) readAtStart(numbers []uint32) []uint32 {
	older := func(age time.Duration) int {
		at, _ := slices.BinarySearchFunc(numbers, time.Now().Add(-age), func(number uint32, limit time.Time) int {
			if info, err := l.Stat(number); err == nil && info.ModTime().Before(limit) {
				return -1
			}
			return 1
		})
		return at
	}
	head, tail := 1, max(min(older(l.config.Duplicates), len(numbers)-2), 0)
	if l.config.MaxAge > 0 {
		head += older(l.config.MaxAge - time.Minute)
	}
	return slices.Concat(numbers[:min(head, tail)], numbers[tail:])
}
