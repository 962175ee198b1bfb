package geotest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"geomq/bench/children"
	"geomq/geotest/sidebyside"
)

var (
	buildOnce sync.Once
	binary    string
	buildErr  error
)

// Binary builds geomq from the module that the test belongs to, once for all
// tests of a package, and returns the program's path. The environment variable
// GEOMQ_BINARY names one that is built already.
func Binary(t testing.TB) string {
	t.Helper()
	buildOnce.Do(func() {
		if binary = os.Getenv("GEOMQ_BINARY"); binary != "" {
			return
		}
		var folder string
		if folder, buildErr = sidebyside.Folder(); buildErr != nil {
			return
		}
		binary = filepath.Join(folder, "geomq")
		// What is run is linked once for all packages and kept by the compiler, unlike what
		// is built.
		out, err := exec.Command("go", "run", "-exec", "cp", "geomq/cmd/geomq", binary).CombinedOutput()
		if err != nil {
			buildErr = fmt.Errorf("build geomq: %w\n%s", err, out)
		}
	})
	if buildErr != nil {
		t.Fatal(buildErr)
	}
	return binary
}

// Process is one run of geomq as a child process.
type Process struct{ *children.Process }

// Start runs geomq with args. The process is killed when the test ends.
func Start(t testing.TB, args ...string) *Process {
	t.Helper()
	return StartCommand(t, exec.Command(Binary(t), args...))
}

// StartCommand runs any program until the test ends.
func StartCommand(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	sidebyside.RealNodes(t)
	p, err := children.Run(cmd)
	if err != nil {
		t.Fatalf("start %v: %v", cmd.Args, err)
	}
	t.Cleanup(p.Kill)
	return &Process{p}
}

// Run runs geomq to its end and returns its output and exit code.
func Run(t testing.TB, args ...string) (output string, code int) {
	t.Helper()
	p := Start(t, args...)
	p.Wait(t, 2*time.Minute)
	return p.Output(), p.ExitCode()
}

// Wait returns when the process has ended; the test fails if that takes longer
// than patience.
func (p *Process) Wait(t testing.TB, patience time.Duration) {
	t.Helper()
	select {
	case <-p.Done():
	case <-time.After(patience):
		t.Fatalf("geomq %v still runs after %s; its output ends:\n%s", p.Cmd.Args[1:], patience, p.Output())
	}
}

// Await returns when condition returns nil; the test fails with its last error
// if that takes longer than patience.
func Await(t testing.TB, patience time.Duration, condition func(ctx context.Context) error) {
	t.Helper()
	if err := children.Until(t.Context(), patience, condition); err != nil {
		t.Fatal(err)
	}
}
