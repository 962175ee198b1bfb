// Package sidebyside runs tests at once that wait for timers and for each other most of
// the time, more of them than there are processors. What they write stays in memory, where an
// fsync costs nothing.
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
	// memory is a folder that lies in memory, on systems that have one.
	memory = "/dev/shm"
	// enough is how much room has to be there for tests to use it.
	enough = 4 << 30
	// noPrograms is the flag of a file system from which none may be run (ST_NOEXEC).
	noPrograms = 8
	// prefix begins the names of a process's folders; its number follows.
	prefix = "geomq-test-"
	// garbage lets heaps, which are small in tests, grow three times as large before they
	// are searched for garbage. More costs more in fresh memory than it saves.
	garbage = 200
)

// disk is where temporary files lay before Run.
var disk = os.TempDir()

// Run is a TestMain's last line. Of the parallel tests n run at once, unless -parallel says
// how many. Where the variables TMPDIR and GOGC are set they count; else child processes
// have them from here.
func Run(m *testing.M, n int) {
	flag.Parse()
	told := false
	flag.Visit(func(f *flag.Flag) { told = told || f.Name == "test.parallel" })
	if !told {
		_ = flag.Set("test.parallel", strconv.Itoa(n)) // which is a number
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(garbage)
		_ = os.Setenv("GOGC", strconv.Itoa(garbage)) // fails for names that are none
	}
	folder := inMemory()
	code := m.Run()
	if folder != "" {
		_ = os.RemoveAll(folder) // else the next one sweeps it
	}
	os.Exit(code)
}

// inMemory lets temporary files lie in memory, and returns the folder, if there is room.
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

// Folder is a temporary one for the life of this process.
func Folder() (string, error) { return own(os.TempDir()) }

// own makes a folder of this process, and removes those of processes that are gone. A
// process can't do so at its own end: tests may end it in any way.
func own(parent string) (string, error) {
	folders, _ := filepath.Glob(filepath.Join(parent, prefix+"*-*")) // the pattern is sound
	for _, folder := range folders {
		var owner int
		if _, err := fmt.Sscanf(filepath.Base(folder), prefix+"%d-", &owner); err == nil && errors.Is(syscall.Kill(owner, 0), syscall.ESRCH) {
			_ = os.RemoveAll(folder) // else the next one tries
		}
	}
	return os.MkdirTemp(parent, fmt.Sprintf("%s%d-", prefix, os.Getpid()))
}

// OnDisk is a folder for tests that have to know what an fsync has done.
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
