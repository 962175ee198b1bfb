//go:build slow

package chaos

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// us-east is drained while its members have a backlog: once with all regions up, and once with ap-south down, which
// requires --without. The failover region processes the backlog, and no acknowledged message is redelivered.
func TestSlowDrainCausesNoRedeliveries(t *testing.T) {
	r := StartRegions(t, Options{Configure: fastFailback})
	awaitJoined(t, r, "us-east", "eu-west", "ap-south")
	l := boundedGroupWorkload(t, r, 30*time.Second, 200)
	l.startMembers(t, r)
	w := StartWorkload(t, r, 200, 1)

	l.drain(t, r)
	l.failBack(t, r)

	killed := time.Now()
	r.Kill(t, "ap-south")
	l.awaitTakeover(t, "ap-south", killed)
	lost := outage{from: killed.Add(-ackLossWindow), to: time.Now()}
	out, code := testkit.Run(t, "region", "drain", "us-east", "--yes", "--admin", r.admins())
	if code != 5 || !strings.Contains(out, "--without ap-south") {
		t.Errorf("a drain that can't reach ap-south ends with %d:\n%s", code, out)
	}
	l.drain(t, r, "--without", "ap-south")
	r.Restart(t, "ap-south")
	l.failBack(t, r)

	checkConverged(t, r, w)
	entries, twice, err := l.account(t.Context(), failbackTimeout)
	if err != nil {
		t.Error(err)
	}
	if err := l.checkRedeliveries(twice, []outage{lost}); err != nil {
		t.Error(err)
	}
	logs := map[string]int{}
	for _, at := range twice {
		logs[at.stream]++
	}
	t.Logf("%d messages; duplicates by log: %v", entries, logs)
}

// drain drains us-east while it has a backlog.
func (l *groupWorkload) drain(t *testing.T, r *Regions, more ...string) {
	t.Helper()
	log := stream("us-east")
	l.buildBacklog(t, "us-east", 500)
	out, code := testkit.Run(t, append([]string{"region", "drain", "us-east", "--yes", "--admin", r.admins()}, more...)...)
	drained := time.Now()
	if code != 0 {
		t.Fatalf("the drain ends with %d:\n%s", code, out)
	}
	l.awaitTakeover(t, "us-east", drained)
	l.processingTime.Store(0)
	testkit.Await(t, time.Minute, func(ctx context.Context) error { return l.idle(ctx, log) })
	rest := l.of(log, "eu-west", drained)
	if rest == 0 {
		t.Error("the failover region had no backlog, so nothing was tested")
	}
	t.Logf("drained %v: eu-west did %d entries of us-east", more, rest)
}

// failBack ends the drain of us-east and waits until every region is assigned its own log.
func (l *groupWorkload) failBack(t *testing.T, r *Regions) {
	t.Helper()
	testkit.Await(t, failbackTimeout, func(context.Context) error {
		if out, code := testkit.Run(t, "failback", "us-east", "--yes", "--admin", r.admins()); code != 0 {
			return fmt.Errorf("failback ends with %d:\n%s", code, out)
		}
		return nil
	})
	testkit.Await(t, failbackTimeout, func(ctx context.Context) error { return l.checkFailedBack(ctx, l.regions...) })
}
