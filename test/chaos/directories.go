package chaos

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// directoryTrace finds the block files whose directory entries a process has not made durable. POSIX requires an
// fsync of the directory for that. No file attribute shows whether it happened, so the process runs under strace.
type directoryTrace struct {
	output   string          // strace output
	existing map[string]bool // the paths that existed before the process started
}

var (
	createCall = regexp.MustCompile(`(?:mkdirat\([^,]*, "([^"]+)"|openat\([^,]*, "([^"]+\.blk)", [^,]*O_CREAT)`)
	writeCall  = regexp.MustCompile(`pwrite64\(\d+<([^>]+\.blk)>, .*, (\d+)\) += (\d+)`)
	fsyncCall  = regexp.MustCompile(`fsync\(\d+<([^>]+)>`)
)

// startTraced starts geomq under strace. The returned process is geomq itself, so signals reach it directly.
func (s *site) startTraced(t testing.TB, args ...string) *testkit.Process {
	t.Helper()
	if _, err := exec.LookPath("strace"); err != nil {
		t.Skip("strace is not installed")
	}
	s.trace = &directoryTrace{output: filepath.Join(t.TempDir(), "strace"), existing: map[string]bool{}}
	err := filepath.WalkDir(s.data, func(path string, _ fs.DirEntry, err error) error {
		s.trace.existing[path] = true
		return ignoreNotExist(err)
	})
	if err != nil {
		t.Fatal(err)
	}
	options := []string{
		"--daemonize", "--follow-forks", "--seccomp-bpf", "--successful-only", "--decode-fds=path",
		"--trace=openat,mkdirat,pwrite64,fsync", "--string-limit=0", "--output", s.trace.output, testkit.Binary(t),
	}
	return testkit.StartCommand(t, exec.Command("strace", append(options, args...)...))
}

// replay reads the trace of a killed process. It returns the block files that have an unsynced directory entry on
// their path, and the size of each block file at its last fsync.
func (d *directoryTrace) replay(t testing.TB, pid int) (lost []string, sizes map[string]int64) {
	t.Helper()
	killed := regexp.MustCompile(fmt.Sprintf(`(?m)^%d +\+\+\+ killed`, pid))
	var calls []byte
	testkit.Await(t, time.Minute, func(context.Context) (err error) {
		if calls, err = os.ReadFile(d.output); err == nil && !killed.Match(calls) {
			err = fmt.Errorf("strace has not reported the end of process %d", pid)
		}
		return err
	})
	synced := map[string]bool{} // has the paths that the process created
	written, sizes := map[string]int64{}, map[string]int64{}
	for line := range strings.Lines(string(calls)) {
		if call := createCall.FindStringSubmatch(line); call != nil {
			path := call[1] + call[2]
			if _, reopened := synced[path]; !reopened && !d.existing[path] {
				synced[path] = false
			}
		} else if call := writeCall.FindStringSubmatch(line); call != nil {
			offset, _ := strconv.ParseInt(call[2], 10, 64) // the pattern matches only digits
			n, _ := strconv.ParseInt(call[3], 10, 64)
			written[call[1]] = offset + n
		} else if call := fsyncCall.FindStringSubmatch(line); call != nil {
			if size, isBlock := written[call[1]]; isBlock {
				sizes[call[1]] = size
			}
			for path := range synced {
				synced[path] = synced[path] || filepath.Dir(path) == call[1]
			}
		}
	}
	for block := range synced {
		for path := block; filepath.Ext(block) == ".blk" && path != filepath.Dir(path); path = filepath.Dir(path) {
			if durable, created := synced[path]; created && !durable {
				lost = append(lost, block)
				break
			}
		}
	}
	return lost, sizes
}

// noteSynced records that files are on disk up to the given sizes. Sampling misses an fsync that is followed at once
// by another write, such as that of a replicated stream before a Raft snapshot.
func (r *recorder) noteSynced(sizes map[string]int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for path, size := range sizes {
		if info, err := os.Lstat(path); err == nil {
			r.onDisk[inodeOf(info)] = max(r.onDisk[inodeOf(info)], size)
		}
	}
}
