//go:build slow

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
)

// retriesMix makes producers retry in another region, and counts the messages that groups then process twice.
var retriesMix = mix{name: "retries", custom: runRetries}

var retriesSpread = geo.Spread{Queues: 3, Key: 3}

// TestSlowRetriesInOtherRegionsAreNotLostOrReordered runs one seed of the retries mix. TestSlowCampaign runs many.
func TestSlowRetriesInOtherRegionsAreNotLostOrReordered(t *testing.T) {
	retriesMix.run(t, testkit.Seed(t), 0)
}

// retriesLab is one run of the retries mix.
type retriesLab struct {
	*faultLab
	load    *retriesWorkload
	outages []regionOutage
}

func runRetries(t *testing.T, r *result) {
	l := &retriesLab{faultLab: &faultLab{t: t, rng: rand.New(rand.NewPCG(r.Seed, 0)), result: r}}
	l.start()
	faults := []func(region string){l.shortCut, l.longCut, l.stall, l.drain}
	for _, i := range l.rng.Perm(len(faults)) {
		l.sleep(l.between(3*time.Second, 5*time.Second))
		region := l.anyRegion()
		faults[i](region)
		l.logf("the fault has ended")
		r.recovered(l.regions.AwaitFailover(t, failbackTimeout, region, region, l.names()...))
		l.logf("%s is up", region)
	}
	l.sleep(3 * time.Second)
	l.load.stopProducers()

	history := l.awaitProcessed()
	l.recordError(history.check().err())
	l.recordError(l.regions.Failed())
	l.report(history)
}

func configureRetries(c *configs.Config) {
	fastFailback(c)
	log := &c.Logs[0]
	log.Confirm = configs.Confirm{Regions: 1, Timeout: 2 * time.Second, Fallback: configs.FallbackRefuse}
	log.Queues = retriesSpread.Queues
	log.Key.Token = retriesSpread.Key
}

func (l *retriesLab) start() {
	var brokers map[string]int
	if l.result.Seed%5 == 0 {
		brokers = map[string]int{"us-east": 3}
	}
	membersUseGateways := l.result.Seed%2 == 0
	l.logf("brokers %v, members use gateways: %t", brokers, membersUseGateways)
	l.regions = StartRegions(l.t, Options{Brokers: brokers, ProxyAll: true, CutGossip: brokers == nil, Configure: configureRetries})
	awaitJoined(l.t, l.regions, l.names()...)
	for _, pair := range l.pairs() {
		l.regions.Delay(l.t, pair[0], pair[1], l.between(10*time.Millisecond, 60*time.Millisecond))
	}
	l.ensure(fmt.Sprintf("group create %s --topic %s --ack-wait 5s", plainGroup, Topic))
	l.ensure(fmt.Sprintf("group create %s --topic %s --ack-wait 5s --ordered", orderedGroup, Topic))

	l.load = newRetriesWorkload(l.t)
	var producers []jetstream.JetStream
	for _, region := range l.regions.All() {
		gateway := Region{NATS: "nats://" + startGateway(l.t, l.regions, region.Name)}
		producers = append(producers, connect(l.t, gateway))
		endpoint := region
		if membersUseGateways {
			endpoint = gateway
		}
		for _, group := range retriesGroups {
			l.load.startMember(connect(l.t, endpoint), group)
		}
	}
	l.load.startProducers(producers)
}

// shortCut is shorter than failover.down_after. The region may still be declared down while its links reconnect.
func (l *retriesLab) shortCut(region string) {
	l.cutOff("short cut", region, l.between(time.Second, 3*time.Second))
}

func (l *retriesLab) longCut(region string) {
	l.cutOff("long cut", region, l.between(6*time.Second, 12*time.Second))
}

func (l *retriesLab) cutOff(name, region string, duration time.Duration) {
	how := oneOf(l.rng, CutReset, CutBlackHole, CutOneWay)
	for _, other := range l.names() {
		if other != region {
			l.regions.Cut(l.t, region, other, how)
		}
	}
	l.holdOutage(fmt.Sprintf("%s (%s)", name, how), region, duration)
	l.regions.rejoin(l.t, region)
}

func (l *retriesLab) stall(region string) {
	for _, node := range l.regions.Nodes(region) {
		l.regions.Stop(l.t, node)
	}
	l.holdOutage("stall", region, l.between(2*time.Second, 10*time.Second))
	for _, node := range l.regions.Nodes(region) {
		l.regions.Continue(l.t, node)
	}
}

// holdOutage records a fault that has just begun, and returns when it is due to end.
func (l *retriesLab) holdOutage(name, region string, duration time.Duration) {
	l.logf("%s of %s for %s", name, region, duration.Round(time.Millisecond))
	l.result.Faults[name]++
	began := time.Now()
	l.sleep(duration)
	l.outages = append(l.outages, regionOutage{region, interval{began, time.Now()}})
}

func (l *retriesLab) drain(region string) {
	l.logf("drain of %s", region)
	l.result.Faults["drain"]++
	l.ensure("region drain " + region)
	l.sleep(l.between(time.Second, 3*time.Second))
	l.ensure("failback " + region)
}

// awaitProcessed returns the history once the groups have passed every copy, so that it includes the late duplicates.
func (l *retriesLab) awaitProcessed() *retriesHistory {
	l.recordError(l.verified())
	region := l.regions.All()[1] // verify has compared the other regions with this one
	js := connect(l.t, region)
	stored := regionContent{}
	for _, origin := range l.names() {
		for _, id := range retriesSpread.CommitLogs(Log, geo.Region(origin)) {
			testkit.Await(l.t, convergeTimeout, func(ctx context.Context) error { return stored.read(ctx, js, id.Stream()) })
		}
	}
	node, err := apiclient.NewClient(region.Admin)
	if err != nil {
		l.t.Fatal(err)
	}
	defer node.Close()
	for _, name := range retriesGroups {
		group := &groupWorkload{group: name, node: node}
		err := testkit.Eventually(l.t, resumeTimeout, func(ctx context.Context) error { return group.checkPassed(ctx, stored) })
		if err != nil {
			l.recordError(fmt.Errorf("I15: the group %s has not finished: %w", name, err))
		}
	}
	l.sleep(2 * ackSyncDelay) // another region may still deliver messages whose acknowledgements it lacks
	return l.load.history(stored, l.outages)
}

// checkPassed verifies that the group's position is at the end of each stream. An empty backlog would not prove that,
// because no region updates it during a handover.
func (l *groupWorkload) checkPassed(ctx context.Context, stored regionContent) error {
	for stream := range stored {
		part, err := l.part(ctx, stream)
		if err != nil {
			return err
		}
		if end := stored.end(stream); part.Floor < end {
			return fmt.Errorf("%s is at offset %d of %d in %s", part.Region, part.Floor, end, stream)
		}
	}
	return nil
}

// report logs the duplicates, and counts them by cause.
func (l *retriesLab) report(h *retriesHistory) {
	r := l.result
	r.Operations = len(h.published)
	r.Worked = len(h.published) * len(retriesGroups)
	r.Outcomes = map[string]int{"messages with copies": h.countWithCopies()}
	for _, group := range retriesGroups {
		for _, d := range h.duplicates(group) {
			r.Twice++
			r.Outcomes[group+": "+d.cause]++
			l.t.Logf("%s: %s: %s, then %s", group, d.cause, d.earlier, d.later)
		}
	}
	l.logf("outcomes: %v", r.Outcomes)
	if os.Getenv(logsVariable) != "" { // duplicates do not fail the test, but only the nodes' logs explain them
		for _, s := range l.regions.sites {
			logOutput(l.t, s.Name, []*testkit.Process{s.process})
		}
	}
}

// countWithCopies returns the number of messages that are stored more than once.
func (h *retriesHistory) countWithCopies() (n int) {
	copies := map[int]int{}
	for _, message := range h.stored {
		copies[message]++
		if copies[message] == 2 {
			n++
		}
	}
	return n
}
