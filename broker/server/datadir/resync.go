package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"geomq/broker/server/blockfile"
	"geomq/internal/sys"
)

// When writeback fails, Linux keeps the pages and marks them clean. Reads then return data that is not on the disk, and the
// next fsync succeeds without writing it. The functions in this file make the disk and the page cache agree again. The caller must
// hold the directory's lock, and no server may be running.

// unsyncedAge bounds how much older than the newest file in its directory an unsynced file is. The server syncs every 2 minutes.
const unsyncedAge = 10 * time.Minute

// Resync ensures, after a failed sync, that everything that can be read in a data directory is on the disk.
func Resync(data string) error {
	// Block files come first. They may have hard links elsewhere, and evicting a link would discard their cached content.
	done := map[string]bool{}
	for _, store := range allStores(data) {
		if err := resyncTree(data, filepath.Join(string(store), "msgs"), done); err != nil {
			return err
		}
	}
	return resyncTree(data, data, done)
}

// resyncTree resyncs the files below dir, which is in data. It skips the directories in done, and adds the others.
func resyncTree(data, dir string, done map[string]bool) error {
	if done[dir] {
		return nil
	}
	done[dir] = true
	entries, _ := os.ReadDir(dir) // Check reports what cannot be opened
	var files []fs.FileInfo
	var newest time.Time
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		if IsForeign(data, path) {
			continue
		}
		if entry.IsDir() {
			if err := resyncTree(data, path, done); err != nil {
				return err
			}
		}
		info, err := entry.Info()
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		files = append(files, info)
		if info.ModTime().After(newest) {
			newest = info.ModTime()
		}
	}
	for _, info := range files {
		path := filepath.Join(dir, info.Name())
		if newest.Sub(info.ModTime()) > unsyncedAge {
			sys.Evict(path) // if the clock has jumped, a loss is at least visible
		} else if err := resyncFile(path); err != nil {
			return err
		}
	}
	return nil
}

// ResyncTails is like Resync for the newest block file of each stream and Raft group.
//
// If a process is killed before its fsync has succeeded, its last message is only in the page cache. The next server would
// find it there, and acknowledge the producer's retry as a duplicate.
func ResyncTails(data string) error {
	for _, path := range newestBlocks(data) {
		if err := resyncFile(path); err != nil {
			return err
		}
	}
	return nil
}

func allStores(data string) []Store { return slices.Concat(AllStreams(data), Groups(data)) }

// newestBlocks returns the path of the newest block file of each stream and Raft group.
func newestBlocks(data string) (paths []string) {
	for _, store := range allStores(data) {
		files := blockfile.Files(store)
		if numbers, _ := files.Blocks(); len(numbers) > 0 { // Check reports what cannot be opened
			paths = append(paths, files.Path(slices.Max(numbers)))
		}
	}
	return paths
}

// resyncFile writes a file again if the disk has other content than the page cache.
func resyncFile(path string) error {
	cached, err := os.ReadFile(path)
	if errors.Is(err, syscall.EIO) {
		return zeroUnreadable(path)
	}
	if err != nil {
		return nil // Check reports what cannot be opened
	}
	if sys.Fsync(path) == nil {
		sys.Evict(path)
		stored, err := os.ReadFile(path)
		if err == nil && bytes.Equal(stored, cached) {
			return nil
		}
	}
	return sys.ReplaceFileDurably(path, cached)
}

// zeroUnreadable replaces the unreadable pages of a file with zeros. Once the pages of a failed writeback have been evicted,
// ext4 may refuse to read them until it is mounted again, and then returns zeros too.
func zeroUnreadable(path string) error {
	content, err := readPages(path)
	if err != nil {
		return err
	}
	// A disconnected disk fails reads of intact pages too. The same pages must therefore fail after it has completed a write.
	replacement := path + ".zeroed"
	if err := sys.ReplaceFileDurably(replacement, content); err != nil {
		return err
	}
	defer os.Remove(replacement)
	again, err := readPages(path)
	if err != nil {
		return err
	}
	if !bytes.Equal(again, content) {
		return fmt.Errorf("reads of %s fail intermittently: %w", path, syscall.EIO)
	}
	if err := os.Rename(replacement, path); err != nil {
		return err
	}
	return sys.Fsync(filepath.Dir(path))
}

// readPages returns the content of a file, with zeros for the pages that cannot be read.
func readPages(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	content := make([]byte, info.Size())
	var position int64
	for page := range slices.Chunk(content, 4<<10) {
		if _, err := file.ReadAt(page, position); err != nil && !errors.Is(err, syscall.EIO) {
			return nil, err
		}
		position += int64(len(page))
	}
	return content, nil
}
