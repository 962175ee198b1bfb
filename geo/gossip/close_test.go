package gossip

import (
	"runtime"
	"strings"
	"sync"
	"testing"

	"geomq/internal/testkit/must"
)

// Close is safe to call concurrently. Our goroutines have ended when it returns, and memberlist's end after its last
// probe.
func TestCloseLeavesNothingRunning(t *testing.T) {
	a := start(t, config("us-east"))
	b := start(t, seeded("eu-west", a.Addr(), freeAddr(t)))
	c := start(t, seeded("ap-south", b.Addr()))
	awaitIncarnations(t, []*Members{a, b, c}, a, b, c)
	all := []*Members{c, a, b}

	var closing sync.WaitGroup
	for range 3 {
		for _, m := range all {
			closing.Go(func() {
				if err := m.Close(); err != nil {
					t.Error(err)
				}
			})
		}
	}
	closing.Wait()
	const theirs = "created by github.com/hashicorp/memberlist"
	if s := goroutines(func(stack string) bool {
		return strings.Contains(stack, "geomq/geo/gossip.(*") && !strings.Contains(stack, theirs)
	}); s != "" {
		t.Errorf("still running after Close:\n%s", s)
	}
	must.WaitFor(t, testTimeout, "memberlist to end", func() bool {
		return goroutines(func(stack string) bool { return strings.Contains(stack, theirs) }) == ""
	})
	if len(a.Nodes()) != 3 {
		t.Errorf("after Close the last view must stay, it is %s", names(a.Nodes()))
	}
}

// goroutines returns the stacks that match is.
func goroutines(is func(stack string) bool) string {
	buf := make([]byte, 1<<20)
	buf = buf[:runtime.Stack(buf, true)]
	var found []string
	for stack := range strings.SplitSeq(string(buf), "\n\n") {
		if is(stack) {
			found = append(found, stack)
		}
	}
	return strings.Join(found, "\n\n")
}
