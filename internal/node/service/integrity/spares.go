package integrity

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"geomq/internal/node/service/checkpoint"
	"geomq/internal/sys"
)

const (
	// copyInterval is how often changed files are copied. Checking a set costs some system calls, so the interval grows
	// with their number.
	copyInterval       = time.Second
	copyIntervalPerSet = 4 * time.Millisecond
)

// version is the content of a file at one time.
type version struct {
	Modified int64  `json:"modified"` // in nanoseconds
	Data     []byte `json:"data"`
	// Recent indicates that the file was read so soon after a write that another one could get the same modification time.
	Recent bool `json:"recent,omitempty"`
}

// isRecent reports whether the clock of a file system may not have advanced since it recorded a modification time.
func isRecent(modified time.Time) bool {
	resolution := 50 * time.Millisecond
	if modified.Nanosecond() == 0 {
		resolution = 2 * time.Second
	}
	return time.Since(modified).Abs() < resolution
}

// spares maintains the spare copies, one file for each fileSet.
type spares struct {
	data, dir string
	// copied has the modification times of each set's files when it was last copied, by the name of its spare copy.
	copied map[string][]int64
	// final indicates that the broker has stopped, so that no version is recent.
	final bool
}

func newSpares(data string) *spares {
	return &spares{data: data, dir: filepath.Join(data, "spares")}
}

// relative returns the path of a set's file in the data directory.
func (s *spares) relative(set fileSet, name string) string {
	path, _ := filepath.Rel(s.data, filepath.Join(set.dir, name)) // cannot fail: it is inside the directory
	return path
}

// nameOf returns the name of a set's spare copy. The set's path could be too long for a name.
func (s *spares) nameOf(set fileSet) string {
	sum := sha256.Sum256([]byte(s.relative(set, set.names[0])))
	return hex.EncodeToString(sum[:16])
}

// restore replaces the damaged files with their spare copies, and returns their paths in the data directory.
func (s *spares) restore(sets []fileSet) (restored []string, err error) {
	for _, set := range sets {
		files, err := set.read()
		if err != nil {
			continue // the file's owner reports that it cannot be opened
		}
		intact, damaged := set.choose(files, s.load(set))
		for _, name := range damaged {
			if err := writeVersion(filepath.Join(set.dir, name), intact[name]); err != nil {
				return restored, err
			}
			restored = append(restored, s.relative(set, name))
		}
	}
	return restored, nil
}

// update copies the sets that have changed, and removes the copies of those that no longer exist.
func (s *spares) update(sets []fileSet) error {
	var errs []error
	copied := make(map[string][]int64, len(sets))
	for _, set := range sets {
		name := s.nameOf(set)
		times := set.modificationTimes()
		if !slices.Equal(times, s.copied[name]) {
			recent, err := s.copy(set)
			if err != nil {
				errs = append(errs, err)
			}
			if recent || err != nil {
				times = nil // the next update copies it again
			}
		}
		copied[name] = times
	}
	removed := s.copied == nil // an earlier process may have left some
	for name := range s.copied {
		if _, exists := copied[name]; !exists {
			removed = true
		}
	}
	s.copied = copied
	if removed {
		errs = append(errs, s.prune())
	}
	return errors.Join(errs...)
}

// prune removes the files that are not the copy of a set.
func (s *spares) prune() error {
	entries, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		if _, exists := s.copied[entry.Name()]; !exists {
			err = errors.Join(err, os.Remove(filepath.Join(s.dir, entry.Name())))
		}
	}
	return err
}

// copy updates a set's spare copy, and reports whether a version in it is recent. It keeps the earlier version of a damaged file.
func (s *spares) copy(set fileSet) (recent bool, err error) {
	files, err := set.read()
	if err != nil {
		return false, err
	}
	for name, file := range files {
		file.Recent = file.Recent && !s.final
		files[name] = file
		recent = recent || file.Recent
	}
	spare := s.load(set)
	intact, _ := set.choose(files, spare)
	if sameVersions(intact, spare) {
		return recent, nil
	}
	return recent, s.save(set, intact)
}

func (s *spares) save(set fileSet, intact map[string]version) error {
	body, err := json.Marshal(intact)
	if err != nil {
		return err
	}
	if err := os.Mkdir(s.dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return sys.ReplaceFile(filepath.Join(s.dir, s.nameOf(set)), checkpoint.Seal(body))
}

// load returns a set's spare copy, or nil if that is missing or corrupt.
func (s *spares) load(set fileSet) (spare map[string]version) {
	text, err := os.ReadFile(filepath.Join(s.dir, s.nameOf(set)))
	if err == nil {
		text, err = checkpoint.Unseal(text)
	}
	if err != nil || json.Unmarshal(text, &spare) != nil {
		return nil
	}
	return spare
}

// choose returns the newest intact version of each file that has one, and the names of the files that differ from it.
func (set fileSet) choose(files, spare map[string]version) (intact map[string]version, damaged []string) {
	intact = map[string]version{}
	for i, name := range set.names {
		file, exists := files[name]
		old, copied := spare[name]
		same := exists && bytes.Equal(file.Data, old.Data)
		// Every write sets the modification time. A failing disk does not.
		decayed := copied && !same && file.Modified == old.Modified && !old.Recent
		switch {
		case exists && set.valid(name, files) && !decayed:
			intact[name] = file
			if i == 0 && !same {
				spare = nil
			}
		case !copied, !exists && set.optional:
		default:
			intact[name] = old
			if !same {
				damaged = append(damaged, name)
			}
		}
	}
	return intact, damaged
}

// modificationTimes returns the modification time of each file, or 0 for a missing one.
func (set fileSet) modificationTimes() []int64 {
	times := make([]int64, len(set.names))
	for i, name := range set.names {
		if info, err := os.Stat(filepath.Join(set.dir, name)); err == nil {
			times[i] = info.ModTime().UnixNano()
		}
	}
	return times
}

// read returns the files that exist.
func (set fileSet) read() (map[string]version, error) {
	files := map[string]version{}
	for _, name := range set.names {
		file, err := readVersion(filepath.Join(set.dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		files[name] = file
	}
	return files, nil
}

// readVersion reads a file. If the disk cannot read its content, the result is empty, which is never valid.
func readVersion(path string) (version, error) {
	file, err := os.Open(path)
	if err != nil {
		return version{}, err
	}
	defer file.Close()
	// The time is read first. If the file is overwritten meanwhile, it is then later than the copy's.
	info, err := file.Stat()
	if err != nil {
		return version{}, err
	}
	recent := isRecent(info.ModTime())
	data, err := io.ReadAll(file)
	if errors.Is(err, syscall.EIO) {
		return version{}, nil
	}
	return version{Modified: info.ModTime().UnixNano(), Data: data, Recent: recent}, err
}

// writeVersion replaces a file, and gives it the version's modification time.
func writeVersion(path string, v version) error {
	if err := sys.ReplaceFileDurably(path, v.Data); err != nil {
		return err
	}
	return os.Chtimes(path, time.Time{}, time.Unix(0, v.Modified))
}

func sameVersions(a, b map[string]version) bool {
	return maps.EqualFunc(a, b, func(x, y version) bool {
		return x.Modified == y.Modified && x.Recent == y.Recent && bytes.Equal(x.Data, y.Data)
	})
}
