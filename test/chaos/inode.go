package chaos

import (
	"bytes"
	"io/fs"
	"os"
	"slices"
	"syscall"
	"time"
)

// pageSize is the unit in which the versions of a file share their contents.
const pageSize = 4096

// inode is the history of a file or directory.
type inode struct {
	number uint64
	// path reaches the inode whatever its name is: a hard link to a file, or the descriptor in dir.
	path string
	dir  *os.File // nil for a file. It is open so that the number is not reused.

	versions []version // ascending
	// synced is the time of the last sync. The versions up to then are on disk.
	synced time.Time
	// syncedNames are the names that a directory had at its last sync.
	syncedNames map[string]*inode

	appendOnly  bool      // only the sizes of the file are recorded
	padded      bool      // an append-only file has zeros after its data, which the next appends overwrite
	replacement bool      // the file's first name had belonged to another file
	named       bool      // a sync of a directory has stored a name of the file, so a later rename cannot lose it
	synchronous bool      // the file was opened with O_SYNC
	syncPending bool      // the file was synced after its last version was recorded
	settled     time.Time // the file's modification time, if any later write must change it
}

// version is the state of an inode from a given time on.
type version struct {
	at      time.Time // zero in the first scan
	size    int64
	padding int64 // the zeros at the end of a padded file
	pages   [][]byte
	names   map[string]*inode
}

func (n *inode) latest() version {
	if len(n.versions) == 0 {
		return version{}
	}
	return n.versions[len(n.versions)-1]
}

// add appends a version. A scan may reach an inode after a sync that began later than the scan.
func (n *inode) add(v version) {
	v.at = latest(v.at, n.latest().at)
	n.versions = append(n.versions, v)
}

// versionAt returns the version that was current at a time, or an empty one if the inode is younger.
func (n *inode) versionAt(at time.Time) version {
	for _, v := range slices.Backward(n.versions) {
		if !v.at.After(at) {
			return v
		}
	}
	return version{}
}

// noteNamesSynced records that the latest names in a directory are on disk.
func (n *inode) noteNamesSynced() {
	n.syncedNames = n.latest().names
	for _, child := range n.syncedNames {
		child.named = true
	}
}

// recordFile adds a version if the file has changed.
func (n *inode) recordFile(now time.Time) error {
	info, err := os.Stat(n.path)
	if err != nil {
		return err
	}
	last := n.latest()
	current := version{at: now, size: info.Size(), pages: last.pages}
	if !n.appendOnly && (current.size != last.size || !info.ModTime().Equal(n.settled)) {
		// The clock of a file system is coarse, so two writes in quick succession can leave the same time.
		if time.Since(info.ModTime()) > time.Second {
			n.settled = info.ModTime()
		}
		data, err := os.ReadFile(n.path)
		if err != nil {
			return err
		}
		current.size = int64(len(data))
		current.pages = paginate(data, last.pages)
	}
	if n.padded {
		if current.padding, err = trailingZeros(n.path, current.size); err != nil {
			return err
		}
	}
	if len(n.versions) == 0 || current.size != last.size || current.padding != last.padding || !slices.EqualFunc(current.pages, last.pages, bytes.Equal) {
		n.add(current)
	}
	if n.syncPending {
		n.syncPending = false
		n.synced = n.latest().at
	}
	return nil
}

// trailingZeros counts the zeros that precede an offset of a file.
func trailingZeros(path string, end int64) (zeros int64, _ error) {
	file, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	for zeros < end {
		block := make([]byte, min(end-zeros, 16<<10))
		if _, err := file.ReadAt(block, end-zeros-int64(len(block))); err != nil {
			return 0, err
		}
		data := len(bytes.TrimRight(block, "\x00"))
		zeros += int64(len(block) - data)
		if data > 0 {
			break
		}
	}
	return zeros, nil
}

// paginate splits data into pages, and shares those that are unchanged.
func paginate(data []byte, previous [][]byte) [][]byte {
	pages := slices.Collect(slices.Chunk(data, pageSize))
	for i, page := range pages {
		if i < len(previous) && bytes.Equal(page, previous[i]) {
			pages[i] = previous[i]
		} else {
			pages[i] = slices.Clone(page)
		}
	}
	return pages
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func inodeOf(info fs.FileInfo) uint64 { return info.Sys().(*syscall.Stat_t).Ino }
