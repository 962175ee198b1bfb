package parallel

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
)

// The output of go test does not distinguish an error from a log message, so it cannot show that a marked failure was a
// test's only failure. Under test/ci, a marked failure therefore only sets an attribute, for which test/ci fails the test.
// Any failure that go test itself reports is then unmarked, even if a cleanup or another subtest caused it.
const (
	// MarkedAttr is the key of the test attribute that records a marked failure.
	MarkedAttr = "marked-failure"
	// RunnerEnv is set by a test runner that fails every test with MarkedAttr.
	RunnerEnv = "GEOMQ_TEST_RUNNER"
)

var hasRunner = os.Getenv(RunnerEnv) != ""

// The runner does not see the attributes of a child process, such as the go test command of a mutation test.
func init() { _ = os.Unsetenv(RunnerEnv) } // fails only for an invalid name

// marked is the set of the names of tests that have a marked failure.
var marked sync.Map

// MissedBound is like t.Errorf, for a result that was correct but took too long. CI retries a test with RealNodes once
// if all of its failures are marked by MissedBound or FailedStart. Never use it for a result that is still missing.
func MissedBound(t testing.TB, format string, args ...any) {
	t.Helper()
	mark(t, "missed time bound: "+fmt.Sprintf(format, args...))
}

// FailedStart is like t.Fatalf, for a new deployment that did not become ready. CI retries it like MissedBound. Never use it
// for a restart, because a node that cannot recover its data is a bug.
func FailedStart(t testing.TB, format string, args ...any) {
	t.Helper()
	mark(t, "failed start: "+fmt.Sprintf(format, args...))
	t.SkipNow() // stops the test; if it has failed, it is still reported as failed
}

// Failed is like t.Failed, but also reports a marked failure of t under test/ci.
func Failed(t testing.TB) bool {
	_, isMarked := marked.Load(t.Name())
	return isMarked || t.Failed()
}

func mark(t testing.TB, message string) {
	t.Helper()
	if _, isTest := t.(*testing.T); !isTest || !hasRunner {
		t.Error(message)
		return
	}
	t.Log(message)
	t.Attr(MarkedAttr, "true")
	marked.Store(t.Name(), true)
}

// hasMark reports whether the output of go test -v has a marked failure.
func hasMark(output string) bool { return strings.Contains(output, " "+MarkedAttr+" true\n") }
