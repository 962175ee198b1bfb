// Package mistakes shows that tests notice deliberate mistakes in the code that they test.
package mistakes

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

// patience bounds one run, its build among it: machines may have much else to do.
const patience = 5 * time.Minute

// Notice runs `go test ARGS` as if a file, named from the module's root, had new where it has
// old, and expects it to fail. The file stays as it is, so many mistakes may be tried at once. It
// returns what a test said first.
func Notice(t *testing.T, file, old, new string, args ...string) (verdict string) {
	t.Helper()
	path := filepath.Join(root(t), file)
	source, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(source), old); n != 1 {
		t.Fatalf("%s holds %q %d times, want once: follow the code", file, old, n)
	}
	mistaken := filepath.Join(t.TempDir(), filepath.Base(file))
	write(t, mistaken, []byte(strings.Replace(string(source), old, new, 1)))
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{path: mistaken}})
	if err != nil {
		t.Fatal(err)
	}
	write(t, mistaken+".json", overlay)
	out, green := run(t, append([]string{"-overlay", mistaken + ".json"}, args...))
	switch {
	case green:
		t.Errorf("the tests stay green: go test %s", strings.Join(args, " "))
	case strings.Contains(out, "[build failed]"), strings.Contains(out, "[setup failed]"):
		t.Errorf("the mistake does not compile:\n%s", out)
	}
	return first(out)
}

// None expects `go test ARGS` to succeed without any mistake.
func None(t *testing.T, args ...string) {
	t.Helper()
	if out, green := run(t, args); !green {
		t.Fatalf("red without any mistake:\n%s", out)
	}
}

// run uses a fixed seed for property tests, so that whether a mutation is detected does not depend
// on chance. It does not shrink counterexamples and leaves no files behind.
func run(t *testing.T, args []string) (out string, green bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	args = append([]string{"test", "-vet", "off"}, args...)
	cmd := exec.CommandContext(ctx, "go", append(args, "-rapid.seed", "1", "-rapid.shrinktime", "1ms", "-rapid.nofailfile")...)
	cmd.Dir = root(t)
	text, err := cmd.CombinedOutput()
	if exit := (*exec.ExitError)(nil); err != nil && !errors.As(err, &exit) || ctx.Err() != nil {
		t.Fatalf("%s: %v, %v", cmd, err, ctx.Err())
	}
	return string(text), err == nil
}

// first is the line that says what went wrong.
func first(out string) string {
	for line := range strings.Lines(out) {
		if _, said, ok := strings.Cut(line, "_test.go:"); ok {
			return strings.TrimSpace(said)
		}
	}
	return "it timed out"
}

// root is the module's folder.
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
