package sidebyside

import (
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// apart is set in the environment of a process that runs one test for another.
const apart = "GEOMQ_TEST_APART"

// Apart lets a test that changes its whole process, as its environment or its limits, run beside
// the others: in a process of its own. The test returns at once where done is true.
func Apart(t *testing.T) (done bool) {
	t.Helper()
	if os.Getenv(apart) == "" {
		t.Parallel()
		again(t, "-test.run=^"+t.Name()+"$")
		return true
	}
	return false
}

// Examples runs a package's examples beside its parallel tests instead of behind them. Each has a
// process, since its output is compared.
func Examples(t *testing.T) {
	t.Helper()
	if flag.Lookup("test.skip").Value.String() == "" {
		_ = flag.Set("test.skip", "^Example") // any text may be set
	}
	t.Parallel()
	names := strings.Fields(again(t, "-test.list=^Example"))
	if len(names) == 0 {
		t.Error("there are no examples")
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			again(t, "-test.run=^"+name+"$")
		})
	}
}

// again runs this program with a flag, and returns what it says.
func again(t *testing.T, with string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], with)
	for _, name := range []string{"test.short", "test.timeout"} {
		cmd.Args = append(cmd.Args, "-"+name+"="+flag.Lookup(name).Value.String())
	}
	cmd.Env = append(os.Environ(), apart+"=1")
	said, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	return string(said)
}
