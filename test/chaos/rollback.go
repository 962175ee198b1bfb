package chaos

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"
)

const (
	// jetStreamDir is the only directory whose names are assumed to reach the disk in order.
	jetStreamDir = "jetstream"

	// atomicWrite is the size of the smallest sector, which a power cut cannot tear.
	atomicWrite = 512
)

// rollback applies a power cut to the directory of a recorder that has ended.
type rollback struct {
	recorder *recorder
	rng      *rand.Rand
	cut      time.Time
	strict   bool // see Options.StrictDirectories

	restored map[*inode]bool // a file with several names is restored once
	files    int             // the number of names and files that have changed
	bytes    int64           // truncated bytes
	unsynced []string        // the block files that strict has removed
}

// place is what a directory inherits from its parent.
type place struct {
	path string
	// journal is the time of all names in JetStream's directory. It is zero elsewhere.
	journal time.Time
	// synced means that a sync of each directory above has stored the name of the next one.
	synced bool
}

func (b *rollback) run() error {
	b.restored = map[*inode]bool{}
	return b.restoreDir(b.recorder.root, place{path: b.recorder.data, synced: true})
}

// before returns a random time up to maxRollback before t.
func (b *rollback) before(t time.Time) time.Time {
	return t.Add(-time.Duration(b.rng.Int64N(int64(maxRollback))))
}

// restoreDir gives a directory the names that it had at some time since its last sync, and restores what they refer to.
func (b *rollback) restoreDir(dir *inode, p place) error {
	at := p.journal
	if at.IsZero() {
		at = b.before(b.cut)
	}
	names := dir.versionAt(latest(at, dir.synced)).names
	if err := b.removeOthers(p.path, names); err != nil {
		return err
	}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(names)) {
		n := names[name]
		named := n.named || dir.syncedNames[name] != nil
		child := place{path: filepath.Join(p.path, name), journal: p.journal, synced: p.synced && named}
		if dir == b.recorder.root && name == jetStreamDir {
			child.journal = latest(b.before(b.cut), b.recorder.journaled)
		}
		switch {
		case n.dir != nil:
			errs = append(errs, os.MkdirAll(child.path, 0o700), b.restoreDir(n, child))
		case b.strict && n.appendOnly && !p.journal.IsZero() && !child.synced:
			b.unsynced = append(b.unsynced, child.path)
			errs = append(errs, ignoreNotExist(os.Remove(child.path)))
		default:
			errs = append(errs, b.restoreName(n, child.path), b.restoreContents(n, at, !p.journal.IsZero()))
		}
	}
	return errors.Join(errs...)
}

// removeOthers removes the entries of a directory that are not in names, or that are another file there.
func (b *rollback) removeOthers(path string, names map[string]*inode) error {
	entries, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil {
			return err
		}
		n := names[entry.Name()]
		if n != nil && (n.number == inodeOf(info) || (n.dir != nil && entry.IsDir())) {
			continue
		}
		b.files++
		if err := os.RemoveAll(filepath.Join(path, entry.Name())); err != nil {
			return err
		}
	}
	return nil
}

func (b *rollback) restoreName(file *inode, path string) error {
	if _, err := os.Lstat(path); err == nil {
		return nil
	}
	b.files++
	return os.Link(file.path, path)
}

// restoreContents gives a file its contents at the time of its name or up to maxRollback earlier, but not before its last sync.
func (b *rollback) restoreContents(file *inode, at time.Time, inJetStream bool) error {
	if b.restored[file] || file.synchronous || file.syncPending {
		return nil
	}
	b.restored[file] = true
	if b.rng.IntN(2) == 0 {
		at = b.before(at)
	}
	if inJetStream && file.replacement {
		at = latest(at, file.versions[0].at) // ext4 and XFS write such a file before its name
	}
	was := file.versionAt(latest(at, file.synced))

	info, err := os.Stat(file.path)
	if err != nil {
		return err
	}
	b.bytes += max(info.Size()-was.size, 0)
	if !file.appendOnly {
		return b.rewrite(file, slices.Concat(was.pages...))
	}
	end, current := was.size-was.padding, file.latest()
	if end >= current.size-current.padding {
		return nil
	}
	b.files++
	if !inJetStream && b.rng.IntN(3) == 0 { // the size and some of the sectors have reached the disk
		return b.tear(file.path, end, info.Size())
	}
	return errors.Join(os.Truncate(file.path, end), os.Truncate(file.path, was.size))
}

// tear clears half of the sectors of a file, as far as they are between two offsets.
func (b *rollback) tear(path string, from, to int64) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	for from < to && err == nil {
		end := min(from-from%atomicWrite+atomicWrite, to)
		if b.rng.IntN(2) == 0 {
			_, err = file.WriteAt(make([]byte, end-from), from)
		}
		from = end
	}
	return errors.Join(err, file.Close())
}

// rewrite gives a file its old size and contents. In half of the files, some overwritten sectors keep their new contents.
func (b *rollback) rewrite(file *inode, old []byte) error {
	current, err := os.ReadFile(file.path)
	if err != nil || bytes.Equal(current, old) {
		return err
	}
	if b.rng.IntN(2) == 0 {
		for start := 0; start+atomicWrite <= min(len(old), len(current)); start += atomicWrite {
			if b.rng.IntN(2) == 0 {
				copy(old[start:], current[start:start+atomicWrite])
			}
		}
	}
	b.files++
	return os.WriteFile(file.path, old, 0o600) // keeps the inode
}
