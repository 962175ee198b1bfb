//go:build slow

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/client"
	"geomq/internal/testkit"
)

// maxTakeoverTime is how long a failed region's backlog may stay unprocessed.
const maxTakeoverTime = 10 * time.Second

// regionLoss describes how a region fails and recovers while a group is consuming.
type regionLoss struct {
	options      Options
	startMembers func(*groupWorkload, *testing.T, *Regions)
	lose, back   func(*Regions, testing.TB, string)
	// partitioned is set if the region's members keep processing the same messages as those of the failover region.
	partitioned bool
}

// us-east is killed under load, with members in every region. Its assignment fails over and back. No message is
// skipped, and duplicates are limited to messages that were in flight or acknowledged in the last second.
func TestSlowGroupFailover(t *testing.T) {
	groupWithRegionDown(t, regionLoss{startMembers: (*groupWorkload).startMembers, lose: (*Regions).Kill, back: (*Regions).Restart})
}

// The same with client.Work behind gateways. Duplicates are limited to messages processed in the last second, and those
// in progress when a member's connection moves.
func TestSlowGroupFailoverWithGoClient(t *testing.T) {
	groupWithRegionDown(t, regionLoss{startMembers: (*groupWorkload).startGoMembers, lose: (*Regions).Kill, back: (*Regions).Restart})
}

// startGoMembers runs client.Work in each region, behind a gateway.
func (l *groupWorkload) startGoMembers(t *testing.T, r *Regions) {
	t.Helper()
	const concurrency = 4
	l.exact, l.pending = true, 2*concurrency // in progress at failover and at failback
	for _, at := range l.regions {
		l.watch(t, at)
		cfg := client.WorkConfig{URL: startGateway(t, r, at.Name), Group: l.group, AtOnce: concurrency}
		go func() {
			err := client.Work(t.Context(), cfg, func(_ context.Context, e client.Received) error {
				began := time.Now()
				l.simulateWork()
				l.record(position{e.Stream, uint64(e.Offset)}, delivery{region: at.Name, began: began})
				return nil
			})
			if t.Context().Err() == nil {
				t.Errorf("the member in %s has ended: %v", at.Name, err)
			}
		}()
	}
}

// watch records the acknowledgements that reach a region's broker, because client.Work does not report them.
func (l *groupWorkload) watch(t *testing.T, at Region) {
	t.Helper()
	nc := connect(t, at).Conn()
	_, err := nc.Subscribe("$JS.ACK.>", func(m *nats.Msg) {
		m.Reply = m.Subject // Metadata parses the reply subject
		if about, err := m.Metadata(); err == nil && about.Consumer == l.group && string(m.Data) == "+ACK" {
			l.acked(position{about.Stream, about.Sequence.Stream})
		}
	})
	if err == nil {
		err = nc.Flush()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// acked marks the latest delivery of a message as acknowledged.
func (l *groupWorkload) acked(at position) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if deliveries := l.done[at]; len(deliveries) > 0 && deliveries[len(deliveries)-1].acked.IsZero() {
		deliveries[len(deliveries)-1].acked = time.Now()
	}
}

// ackedCount returns the number of messages with a confirmed acknowledgement.
func (l *groupWorkload) ackedCount() (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, deliveries := range l.done {
		if !deliveries[0].acked.IsZero() {
			n++
		}
	}
	return n
}

// us-east is partitioned, and both its members and those of the failover region keep consuming. Duplicates are counted
// and no message is skipped. Messages acknowledged more than a second before the partition, or after the failback, are
// delivered once.
func TestSlowGroupFailoverDuringPartition(t *testing.T) {
	groupWithRegionDown(t, regionLoss{
		options: Options{CutGossip: true}, startMembers: (*groupWorkload).startMembers, lose: (*Regions).isolate, back: (*Regions).rejoin, partitioned: true,
	})
}

// groupWithRegionDown fails and recovers us-east while a group is consuming.
func groupWithRegionDown(t *testing.T, how regionLoss) {
	r := StartRegions(t, how.options)
	l := boundedGroupWorkload(t, r, 30*time.Second, 200)
	how.startMembers(l, t, r)
	w := StartWorkload(t, r, 300, 1)
	region := l.regions[0]
	lost := stream(region.Name)
	l.await(t, 1500, region.Name, time.Time{})
	l.buildBacklog(t, region.Name, 500)
	killed := time.Now()
	how.lose(r, t, region.Name)
	l.processingTime.Store(0)
	window := outage{from: killed.Add(-ackSyncDelay), to: time.Now()}
	taken := l.awaitTakeover(t, region.Name, killed)
	if taken > maxTakeoverTime {
		t.Errorf("the takeover took %s", taken)
	}
	testkit.Await(t, 10*time.Second, func(ctx context.Context) error { return l.idle(ctx, lost) })
	elsewhere := l.of(lost, l.regions[1].Name, killed) + l.of(lost, l.regions[2].Name, killed)
	returned := time.Now()
	how.back(r, t, region.Name)
	testkit.Await(t, 2*time.Minute, func(ctx context.Context) error { return l.checkFailedBack(ctx, region) })
	home := time.Since(returned)
	if how.partitioned {
		window.to = time.Now()
	}
	l.await(t, 500, region.Name, time.Now())
	checkConverged(t, r, w)
	entries, twice, err := l.account(t.Context(), time.Minute)
	if err != nil {
		t.Error(err)
	}
	if n := l.ackedCount(); n < entries*9/10 {
		t.Errorf("of %d messages only %d have a confirmed acknowledgement, too few to test", entries, n)
	}
	if err := l.checkRedeliveries(twice, []outage{window}); err != nil {
		t.Errorf("%v\n(us-east was lost from %s to %s)", err, killed, returned)
	}
	t.Logf("%d messages; takeover after %s, %d processed elsewhere, failback %s after the restart; %d processed twice, none skipped",
		entries, taken, elsewhere, home, len(twice))
}

// await waits until a region has processed want of its own messages since the given time.
func (l *groupWorkload) await(t *testing.T, want int, region string, since time.Time) {
	t.Helper()
	testkit.Await(t, 30*time.Second, func(context.Context) error {
		if n := l.of(stream(region), region, since); n < want {
			return fmt.Errorf("%s has processed %d of its own entries", region, n)
		}
		return nil
	})
}

// Regions are killed, paused and partitioned at random, one at a time, while a group consumes. No message is skipped,
// and every region fails back.
func TestSlowGroupSurvivesFaults(t *testing.T) {
	seed := testkit.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	r := StartRegions(t, Options{CutGossip: true})
	l := runningGroup(t, r)
	w := StartWorkload(t, r, 100, seed)
	faults := []struct {
		name       string
		lose, back func(*Regions, testing.TB, string)
	}{
		{"killed", (*Regions).Kill, (*Regions).Restart},
		{"stopped", (*Regions).Stop, (*Regions).Continue},
		{"cut off", (*Regions).isolate, (*Regions).rejoin},
	}
	var away []outage
	for range 8 {
		hit, fault := l.regions[rng.IntN(len(l.regions))].Name, faults[rng.IntN(len(faults))]
		lasts := time.Duration(1+rng.IntN(15)) * time.Second
		t.Logf("%s is %s for %s", hit, fault.name, lasts)
		lost := outageNow()
		fault.lose(r, t, hit)
		after(t, lasts)
		fault.back(r, t, hit)
		lost.to = time.Now().Add(ackLossWindow) // a partitioned region keeps processing too
		away = append(away, lost)
		after(t, time.Duration(rng.IntN(12))*time.Second)
	}
	checkConverged(t, r, w)
	l.check(t, away...)
}
