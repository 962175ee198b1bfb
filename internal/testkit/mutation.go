package testkit

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// runTimeout limits one run, including its build, on a busy machine.
const runTimeout = 5 * time.Minute

// DetectMutation runs `go test ARGS` with old replaced by new in file, which is relative to the module root, and expects a
// failure. It uses an overlay, so mutations can run in parallel. It returns the first test message or panic.
func DetectMutation(t *testing.T, file, old, new string, args ...string) (failure string) {
	t.Helper()
	path := filepath.Join(root(t), file)
	source, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(source), old); n != 1 {
		t.Fatalf("%s contains %q %d times, want once: update the mutation", file, old, n)
	}
	mutated := filepath.Join(t.TempDir(), filepath.Base(file))
	write(t, mutated, []byte(strings.Replace(string(source), old, new, 1)))
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{path: mutated}})
	if err != nil {
		t.Fatal(err)
	}
	write(t, mutated+".json", overlay)
	out, passed := run(t, append([]string{"-overlay", mutated + ".json"}, args...))
	switch {
	case passed:
		t.Errorf("the mutation survived: go test %s", strings.Join(args, " "))
	case strings.Contains(out, "[build failed]"), strings.Contains(out, "[setup failed]"):
		t.Errorf("the mutation does not compile:\n%s", out)
	}
	return firstFailure(out)
}

// MutationBaseline expects `go test ARGS` to pass without a mutation.
func MutationBaseline(t *testing.T, args ...string) {
	t.Helper()
	if out, passed := run(t, args); !passed {
		t.Fatalf("the tests fail without a mutation:\n%s", out)
	}
}

// run uses a fixed seed for property tests, so that whether a mutation is detected does not depend
// on chance. It does not shrink counterexamples and leaves no files behind.
func run(t *testing.T, args []string) (out string, passed bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), runTimeout)
	defer cancel()
	args = append([]string{"test", "-vet", "off"}, args...)
	cmd := exec.CommandContext(ctx, "go", append(args, "-rapid.seed", "1", "-rapid.shrinktime", "1ms", "-rapid.nofailfile")...)
	cmd.Dir = root(t)
	text, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	couldNotRun := err != nil && !errors.As(err, &exit)
	if couldNotRun || ctx.Err() != nil {
		t.Fatalf("%s: %v, %v", cmd, err, ctx.Err())
	}
	return string(text), err == nil
}

// firstFailure returns the first test message or panic in out, or all of out if it has neither. A timeout is a panic.
func firstFailure(out string) string {
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, "panic: ") || strings.Contains(line, ".go:") {
			return strings.TrimSpace(line)
		}
	}
	return out
}

// root returns the module's directory.
func root(t *testing.T) string {
	t.Helper()
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Dir(strings.TrimSpace(string(out)))
}

func write(t *testing.T, path string, text []byte) {
	t.Helper()
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
}
