//go:build slow && lint

package lint

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// program is the path of the geomq binary, built from the enclosing repository.
var program string

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "geomq-lint-")
	if err != nil {
		panic(err)
	}
	program = filepath.Join(dir, "geomq")
	code := 1
	if out, err := exec.Command("go", "build", "-C", "../..", "-o", program, "./cmd/geomq").CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "build geomq: %v\n%s", err, out)
	} else {
		code = m.Run()
	}
	os.RemoveAll(dir)
	os.Exit(code)
}

// geomq runs the program to completion.
func geomq(t *testing.T, args ...string) (string, error) {
	t.Helper()
	out, err := exec.Command(program, args...).CombinedOutput()
	return string(out), err
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
