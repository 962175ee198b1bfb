package parallel

import (
	"strings"
	"sync"
	"testing"
)

// RealNodesAttr is the key of the test attribute that RealNodes sets.
const RealNodesAttr = "real-nodes"

// RealNodes records that t runs nodes or processes in real time. CI retries no other test, because a busy
// machine cannot delay a simulation. See MissedBound. Deploy and testkit.Start call it.
func RealNodes(t testing.TB) { t.Attr(RealNodesAttr, "true") }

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
