// Package sidebyside runs mostly idle tests with more parallelism than there are CPUs, and keeps their temporary files
// in memory, where fsync is free.
package sidebyside

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"syscall"
	"testing"
)

const (
	// tmpfsDir is a memory-backed directory, on systems that have one.
	memory = "/dev/shm"
	// minFreeBytes is the free space required to use it.
	enough = 4 << 30
	// noExecFlag is ST_NOEXEC.
	noPrograms = 8
	// prefix begins the names of temporary directories, followed by the process id.
	prefix = "geomq-test-"
	// gcPercent reduces garbage collection of the small heaps in tests. A higher value costs more in page faults than
	// it saves.
	garbage = 200
)

// disk is the temporary directory before Run changes it.
var disk = os.TempDir()

// Run runs the tests and exits. Call it at the end of TestMain. n is the default for -parallel. It sets TMPDIR and
// GOGC, also for child processes, unless they are already set.
func Run(m *testing.M, n int) {
	flag.Parse()
	told := false
	flag.Visit(func(f *flag.Flag) { told = told || f.Name == "test.parallel" })
	if !told {
		_ = flag.Set("test.parallel", strconv.Itoa(n)) // always a valid number
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(garbage)
		_ = os.Setenv("GOGC", strconv.Itoa(garbage)) // fails only for an invalid name
	}
	folder := inMemory()
	code := m.Run()
	if folder != "" {
		_ = os.RemoveAll(folder) // otherwise a later run removes it
	}
	os.Exit(code)
}

// inMemory points TMPDIR at a memory-backed directory and returns it, or "" if there is not enough space.
func inMemory() string {
	var room syscall.Statfs_t
	if os.Getenv("TMPDIR") != "" || syscall.Statfs(memory, &room) != nil ||
		uint64(room.Bavail)*uint64(room.Bsize) < enough || uint64(room.Flags)&noPrograms != 0 {
		return ""
	}
	folder, err := own(memory)
	if err != nil {
		return ""
	}
	_ = os.Setenv("TMPDIR", folder) // as above
	return folder
}

// TempDir returns a temporary directory for the lifetime of this process.
func Folder() (string, error) { return own(os.TempDir()) }

// processDir creates a directory for this process and removes those of dead processes. A process cannot clean up after
// itself, because tests may kill it.
func own(parent string) (string, error) {
	folders, _ := filepath.Glob(filepath.Join(parent, prefix+"*-*")) // the pattern is valid
	for _, folder := range folders {
		var owner int
		if _, err := fmt.Sscanf(filepath.Base(folder), prefix+"%d-", &owner); err == nil && errors.Is(syscall.Kill(owner, 0), syscall.ESRCH) {
			_ = os.RemoveAll(folder) // otherwise a later run retries
		}
	}
	return os.MkdirTemp(parent, fmt.Sprintf("%s%d-", prefix, os.Getpid()))
}

// OnDisk returns a temporary directory on a real disk, for tests that depend on fsync.
func OnDisk(t testing.TB) string {
	t.Helper()
	folder, err := own(disk)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(folder); err != nil {
			t.Error(err)
		}
	})
	return folder
}
