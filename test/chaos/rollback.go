package chaos

import (
	"errors"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// rollbackLoss summarizes the data lost in a power cut.
type rollbackLoss struct {
	files int
	bytes int64 // truncated bytes
}

// rollBack restores the directory entries of the given time. Each file gets its contents of that time or slightly
// earlier, but at least the part known to be on disk. Durable files keep their final names.
func (r *recorder) rollBack(rng *rand.Rand, names time.Time, durable func(path string) bool) (rollbackLoss, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var sum rollbackLoss
	var errs []error
	if r.synced.After(names) {
		names = r.synced
	}
	for _, path := range slices.Sorted(maps.Keys(r.files)) {
		was, contents := names, names
		if rng.IntN(2) == 0 {
			contents = names.Add(-time.Duration(rng.Int64N(int64(maxRollback))))
		}
		if durable(r.relative(path)) {
			if !r.hasCachestat {
				continue
			}
			was = time.Now()
		}
		bytes, changed, err := r.rollBackFile(path, was, contents)
		if changed {
			sum.files++
		}
		sum.bytes += bytes
		errs = append(errs, err)
	}
	errs = append(errs, r.removeEmptyDirs(names))
	return sum, errors.Join(errs...)
}

// rollBackFile restores the file that was at path at time names, with its length at time contents.
func (r *recorder) rollBackFile(path string, names, contents time.Time) (rollbackLoss int64, changed bool, err error) {
	versions := r.files[path]
	was := versionAt(versions, names)
	info, err := os.Lstat(path)
	if ignoreNotExist(err) != nil {
		return 0, false, err
	}
	there := err == nil
	switch {
	case was.inode == 0 && there:
		return 0, true, os.Remove(path)
	case was.inode == 0:
		return 0, false, nil
	case !there || inodeOf(info) != was.inode:
		if err := r.restore(path, was.inode); err != nil {
			return 0, true, err
		}
		if info, err = os.Lstat(path); err != nil {
			return 0, true, err
		}
		changed = true
	}
	if size := max(written(versions, was, contents), r.onDisk[was.inode]); size < info.Size() {
		return info.Size() - size, true, os.Truncate(path, size)
	}
	return 0, changed, nil
}

// restore puts the file of that inode back to its path.
func (r *recorder) restore(path string, inode uint64) error {
	if err := errors.Join(ignoreNotExist(os.Remove(path)), os.MkdirAll(filepath.Dir(path), 0o700)); err != nil {
		return err
	}
	return os.Link(r.linkPath(inode), path)
}

// versionAt returns the version that was current at the given time.
func versionAt(versions []version, at time.Time) version {
	var was version
	for _, v := range versions {
		if v.at.After(at) {
			break
		}
		was = v
	}
	return was
}

// written returns how much of was had reached the disk at an earlier time. File systems guarantee that a file that
// replaced another has its initial contents. A new file may be empty.
func written(versions []version, was version, at time.Time) int64 {
	if then := versionAt(versions, at); then.inode == was.inode {
		return then.size
	}
	for i, v := range versions {
		if v.inode == was.inode {
			if i > 0 && versions[i-1].inode != 0 {
				return v.size
			}
			return 0
		}
	}
	return 0
}

// removeEmptyDirs removes the directories that were empty at the given time.
func (r *recorder) removeEmptyDirs(at time.Time) error {
	held := map[string]bool{r.data: true}
	for path, versions := range r.files {
		if versionAt(versions, at).inode == 0 {
			continue
		}
		for dir := filepath.Dir(path); len(dir) > len(r.data); dir = filepath.Dir(dir) {
			held[dir] = true
		}
	}
	var dirs []string
	err := filepath.WalkDir(r.data, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && !held[path] && strings.Contains(path, "jetstream") {
			dirs = append(dirs, path)
		}
		return err
	})
	slices.Reverse(dirs) // children first
	for _, dir := range dirs {
		_ = os.Remove(dir) // fails if it contains a durable file
	}
	return err
}
