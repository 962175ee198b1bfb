package parallel

import (
	"flag"
	"slices"
	"strings"
	"testing"
)

// NotInSample is the reason for which go test skips a deployment.
const NotInSample = "starts a deployment: run it with -tags deployment, or select it with -run"

// sample has the names that the package passed to Sample. It is nil if the package runs all of its tests.
var sample []string

// Sample limits the tests of a package that start deployments to the named ones, which keeps go test ./... short.
// The others still run with the build tag deployment, or if -run selects them. Call it in TestMain, before Run.
func Sample(names ...string) { sample = names }

// SkipUnlessSampled skips a test that the package's Sample leaves out. Deploy calls it.
func SkipUnlessSampled(t testing.TB) {
	t.Helper()
	selected := flag.Lookup("test.run").Value.String() != ""
	if sample == nil || allDeployments || selected {
		return
	}
	top, _, _ := strings.Cut(t.Name(), "/")
	if !slices.Contains(sample, top) {
		t.Skip(NotInSample)
	}
}
