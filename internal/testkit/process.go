package testkit

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/lab"
)

var (
	buildOnce sync.Once
	binary    string
	buildErr  error
)

// Binary builds geomq once per test binary and returns its path. GEOMQ_BINARY overrides it with an existing binary.
func Binary(t testing.TB) string {
	t.Helper()
	buildOnce.Do(func() {
		if binary = os.Getenv("GEOMQ_BINARY"); binary != "" {
			return
		}
		var dir string
		if dir, buildErr = parallel.TempDir(); buildErr != nil {
			return
		}
		binary = filepath.Join(dir, "geomq")
		// Unlike go build, go run caches the linked binary, so all packages share one link step.
		args := []string{"run", "-exec", "cp", "geomq/cmd/geomq", binary}
		out, err := exec.Command("go", args...).CombinedOutput()
		if err != nil {
			buildErr = fmt.Errorf("build geomq: %w\n%s", err, out)
		}
	})
	if buildErr != nil {
		t.Fatal(buildErr)
	}
	return binary
}

// Process is a geomq child process.
type Process struct{ *lab.Process }

// Start runs geomq with args. The process is killed when the test ends.
func Start(t testing.TB, args ...string) *Process {
	t.Helper()
	return StartCommand(t, exec.Command(Binary(t), args...))
}

// StartCommand runs any program until the test ends.
func StartCommand(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p, err := lab.Run(cmd)
	if err != nil {
		t.Fatalf("start %v: %v", cmd.Args, err)
	}
	t.Cleanup(p.Kill)
	return &Process{p}
}

// Run runs geomq to completion and returns its output and exit code.
func Run(t testing.TB, args ...string) (output string, code int) {
	t.Helper()
	p := Start(t, args...)
	p.Wait(t, 2*time.Minute)
	return p.Output(), p.ExitCode()
}

// Wait waits for the process to exit. It checks the time bound like Await.
func (p *Process) Wait(t testing.TB, bound time.Duration) {
	t.Helper()
	Await(t, bound, func(ctx context.Context) error {
		select {
		case <-p.Done():
			return nil
		case <-ctx.Done():
			return fmt.Errorf("geomq %v still runs; its output ends:\n%s", p.Cmd.Args[1:], p.Output())
		}
	})
}
