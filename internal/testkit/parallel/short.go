package parallel

import (
	"strings"
	"sync"
	"testing"
)

// inShort is the set of top-level test names that called RunInShort.
var inShort sync.Map

// RunInShort exempts a top-level test and its subtests from SkipInShort. CI runs the race
// detector with -short, so these tests are its sample of multi-region deployments.
func RunInShort(t *testing.T) { inShort.Store(t.Name(), true) }

// SkipInShort skips a test that starts a deployment if -short is set, unless it called RunInShort.
func SkipInShort(t testing.TB) {
	t.Helper()
	top, _, _ := strings.Cut(t.Name(), "/")
	if _, exempt := inShort.Load(top); testing.Short() && !exempt {
		t.Skip("-short: starts a deployment")
	}
}
