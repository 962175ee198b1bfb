//go:build unix

package testkit

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// PreviousRelease is the commit of 0.5.0, the only release that can run beside this version.
const PreviousRelease = "e6413840"

// Released returns the binary of a release. It is built once and kept in the user's cache directory.
// The test's package must be two directories below the repository's root.
func Released(t testing.TB, commit string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(cache, "geomq", "geomq-"+commit)
	if err := os.MkdirAll(filepath.Dir(program), 0o755); err != nil {
		t.Fatal(err)
	}
	// Tests in other processes need the same binary at the same time.
	lock, err := os.Create(program + ".lock")
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(program); err == nil {
		return program
	}
	source, err := exec.Command("git", "-C", "../..", "archive", commit).Output()
	if err != nil {
		t.Skipf("needs commit %s in the git history: %v", commit, err)
	}
	build := exec.Command("sh", "-c", `tar -x && go build -o "$0.tmp" ./cmd/geomq && mv "$0.tmp" "$0"`, program)
	build.Dir, build.Stdin = t.TempDir(), bytes.NewReader(source)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", commit, err, out)
	}
	return program
}
