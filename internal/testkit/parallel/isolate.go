package parallel

import (
	"flag"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// isolatedEnv is set in a child process that runs a single test.
const isolatedEnv = "GEOMQ_TEST_APART"

// Isolate runs a test that changes process-wide state, such as the environment or limits, in its own process so that it
// can be parallel. The caller must return immediately if done is true.
func Isolate(t *testing.T) (done bool) {
	t.Helper()
	if os.Getenv(isolatedEnv) == "" {
		t.Parallel()
		runChild(t, t.Name())
		return true
	}
	return false
}

// Examples runs a package's examples in parallel with its tests instead of after them. Each runs in its own process,
// because its output is compared.
func Examples(t *testing.T) {
	t.Helper()
	if flag.Lookup("test.skip").Value.String() == "" {
		_ = flag.Set("test.skip", "^Example") // any value is valid
	}
	t.Parallel()
	names := strings.Fields(runSelf(t, "-test.list=^Example"))
	if len(names) == 0 {
		t.Error("there are no examples")
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runChild(t, name)
		})
	}
}

// runChild runs a test or example in a child process. If the child skips it or one of its
// subtests, t is skipped too.
func runChild(t *testing.T, name string) {
	t.Helper()
	out := runSelf(t, "-test.v", "-test.run=^"+regexp.QuoteMeta(name)+"$")
	if strings.Contains(out, "--- SKIP: ") {
		reason := ""
		for _, found := range logged.FindAllStringSubmatch(out, -1) {
			reason = found[1]
		}
		t.Skip(reason)
	}
	if !strings.Contains(out, "--- PASS: "+name+" ") {
		t.Fatalf("the child process did not run %s:\n%s", name, out)
	}
}

// logged matches a message in the output of go test -v.
var logged = regexp.MustCompile(`_test\.go:\d+: (.*)`)

// runSelf runs this test binary with the given flags and returns its output.
func runSelf(t *testing.T, flags ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], flags...)
	for _, name := range []string{"test.short", "test.timeout"} {
		cmd.Args = append(cmd.Args, "-"+name+"="+flag.Lookup(name).Value.String())
	}
	cmd.Env = append(os.Environ(), isolatedEnv+"=1")
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	return string(output)
}
