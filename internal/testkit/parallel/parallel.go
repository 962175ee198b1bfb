// Package parallel runs mostly idle tests with more parallelism than there are CPUs, and keeps their temporary files
// in memory, where fsync is free.
package parallel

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

	"geomq/internal/sys"
)

const (
	// tmpfsDir is a memory-backed directory, on systems that have one.
	tmpfsDir = "/dev/shm"
	// minFreeBytes is the free space required to use it.
	minFreeBytes = 4 << 30
	// noExecFlag is ST_NOEXEC.
	noExecFlag = 8
	// prefix begins the names of temporary directories, followed by the process id.
	prefix = "geomq-test-"
	// gcPercent reduces garbage collection of the small heaps in tests. A higher value costs more in page faults than
	// it saves.
	gcPercent = 200
)

// disk is the temporary directory before Run changes it.
var disk = os.TempDir()

// Run runs the tests and exits. Call it at the end of TestMain. n is the default for -parallel. It sets TMPDIR and
// GOGC, also for child processes, unless they are already set.
func Run(m *testing.M, n int) { run(m, n, n == All) }

// RunExclusive is like Run, for a package that starts many processes without Deploy. It does not run at the same time as
// a package with the parallelism All.
func RunExclusive(m *testing.M, n int) { run(m, n, true) }

func run(m *testing.M, n int, exclusive bool) {
	flag.Parse()
	explicit := false
	flag.Visit(func(f *flag.Flag) { explicit = explicit || f.Name == "test.parallel" })
	if !explicit {
		_ = flag.Set("test.parallel", strconv.Itoa(n)) // always a valid number
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
		_ = os.Setenv("GOGC", strconv.Itoa(gcPercent)) // fails only for an invalid name
	}
	if exclusive && flag.Lookup("test.run").Value.String()+flag.Lookup("test.list").Value.String() == "" {
		lockMachine()
	}
	dir := inMemory()
	code := m.Run()
	if dir != "" {
		_ = os.RemoveAll(dir) // otherwise a later run removes it
	}
	os.Exit(code)
}

// lockMachine blocks until no other package that fills the machine with deployments is running. The kernel divides CPU
// time by thread, so a package with many child processes would starve one whose brokers share a single process.
// The lock is released when this process exits. Without it the tests still run, and may miss deadlines.
func lockMachine() {
	name := filepath.Join(disk, fmt.Sprintf("geomq-tests-%d.lock", os.Getuid()))
	if fd, err := syscall.Open(name, syscall.O_CREAT|syscall.O_RDONLY|syscall.O_CLOEXEC, 0o600); err == nil {
		for syscall.Flock(fd, syscall.LOCK_EX) == syscall.EINTR {
		}
	}
}

// inMemory points TMPDIR at a memory-backed directory and returns it, or "" if there is not enough space.
func inMemory() string {
	var stat syscall.Statfs_t
	if os.Getenv("TMPDIR") != "" || syscall.Statfs(tmpfsDir, &stat) != nil ||
		uint64(stat.Bavail)*sys.BlockSize(&stat) < minFreeBytes || uint64(stat.Flags)&noExecFlag != 0 {
		return ""
	}
	dir, err := processDir(tmpfsDir)
	if err != nil {
		return ""
	}
	_ = os.Setenv("TMPDIR", dir) // as above
	return dir
}

// TempDir returns a temporary directory for the lifetime of this process.
func TempDir() (string, error) { return processDir(os.TempDir()) }

// processDir creates a directory for this process and removes those of dead processes. A process cannot clean up after
// itself, because tests may kill it.
func processDir(parent string) (string, error) {
	dirs, _ := filepath.Glob(filepath.Join(parent, prefix+"*-*")) // the pattern is valid
	for _, dir := range dirs {
		var owner int
		if _, err := fmt.Sscanf(filepath.Base(dir), prefix+"%d-", &owner); err == nil && errors.Is(syscall.Kill(owner, 0), syscall.ESRCH) {
			_ = os.RemoveAll(dir) // otherwise a later run retries
		}
	}
	return os.MkdirTemp(parent, fmt.Sprintf("%s%d-", prefix, os.Getpid()))
}

// OnDisk returns a temporary directory on a real disk, for tests that depend on fsync.
func OnDisk(t testing.TB) string {
	t.Helper()
	dir, err := processDir(disk)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
