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

	"geomq/broker/datadir"
	"geomq/broker/private"
	"geomq/geo"
)

// storedLog is a log in a data directory on which no server is running.
type storedLog struct {
	private.Files
	id     geo.CommitLog
	config server.StreamConfig
}

// storedLogs returns the logs that are not compacted. It skips those with an unreadable configuration.
func storedLogs(data string) (logs []storedLog) {
	streams, _ := os.ReadDir(datadir.Streams(data))
	for _, stream := range streams {
		id, err := geo.ParseCommitLog(stream.Name())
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
// If the machine has not rebooted, boot identifies it, and logs with a checkpoint get a current index. All other indexes are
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
		if err := l.noteLostFront(); err != nil {
			return false, err
		}
		if boot != "" {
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

// Prepare inspects the files before a server starts. thorough makes it check all compressed blocks, because the previous
// server failed on one.
func (m *Manager) Prepare(thorough bool) {
	fronts := map[string]geo.Range{}
	for _, l := range storedLogs(m.cfg.Data) {
		err := l.noteLostFront()
		if front := readFront(string(l.Files)); front.Len() > 0 {
			fronts[l.id.Stream()] = front
		}
		if err = errors.Join(err, m.salvage(l, thorough)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			m.cfg.Log.Warn("could not check the block files of a log", "log", l.id.String(), "err", err)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fronts = fronts
	clear(m.checkpoints)
}

// salvage replaces the corrupt compressed blocks among those that the server will read at its start.
func (m *Manager) salvage(l storedLog, all bool) error {
	numbers, err := l.Blocks()
	if err != nil || len(numbers) < 2 {
		return err
	}
	if !all && (m.compressed(l.id) || l.Compressed(numbers[0]) || l.Compressed(numbers[len(numbers)-2])) {
		index, _ := l.Index()
		all = !index.Current || !index.Complete
	}
	if !all && l.IndexedFirst() > 0 {
		numbers = l.readAtStart(numbers)
	}
	for _, number := range numbers {
		salvaged, err := l.Salvage(number)
		if err != nil {
			return fmt.Errorf("block %d: %w", number, err)
		}
		if salvaged {
			m.cfg.Log.Error("a compressed block file is corrupt; its unreadable entries will be fetched from another holder", "log", l.id.String(), "file", fmt.Sprint(number, ".blk"))
			if first := l.IndexedStart(number); first > 0 { // otherwise the server finds the hole at its start
				m.Suspect(l.id.Stream(), first)
			}
		}
	}
	return nil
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
