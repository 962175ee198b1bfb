//go:build slow

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/testkit"
)

// lostRegion is the region that the rpo mix destroys.
const lostRegion = "us-east"

var survivingRegions = []string{"eu-west", "ap-south"}

// rpoTimeout limits each wait of the rpo mix. It is the bound of I15.
const rpoTimeout = 45 * time.Second

// rpoMix destroys a region whose log has the option confirm, and checks I17.
var rpoMix = mix{name: "rpo", custom: runRPO}

// TestSlowDestroyedRegionLosesNoAcknowledgedMessage runs one seed of the rpo mix. TestSlowCampaign runs many.
func TestSlowDestroyedRegionLosesNoAcknowledgedMessage(t *testing.T) {
	rpoMix.run(t, testkit.Seed(t), 0)
}

// The same scenario must violate I17 without the option. Otherwise its faults or its checker would prove nothing.
func TestSlowDestroyedRegionLosesMessagesWithoutConfirm(t *testing.T) {
	l := newRPOLab(t, newResult(rpoMix.name, testkit.Seed(t), 0))
	l.confirm = configs.Confirm{}
	found := l.destroyUnderLoad().checkStored()
	if len(found.violations) == 0 {
		t.Fatal("the checker reports no loss, although the log does not have the option confirm")
	}
	t.Logf("as expected, %v", found.err())
}

func runRPO(t *testing.T, r *result) {
	l := newRPOLab(t, r)
	history := l.destroyUnderLoad()
	stored := history.checkStored()
	l.recordError(stored.err())

	l.admitSurvivors()
	l.recordError(l.load.commitOpenTransactions(t.Context(), l.survivors[0], history))
	delivered := l.awaitDelivered(history)
	l.recordError(delivered.err())
	l.recordError(l.regions.Failed())

	r.Operations = len(history.acks)
	r.Worked, r.Twice = l.load.processedCounts()
	r.Nowhere = uint64(delivered.excused)
	r.Outcomes = countByKind(history.acks)
	l.logf("acknowledged: %v; lost in recorded asynchronous operation: %d", r.Outcomes, r.Nowhere)
}

// rpoShapes are the numbers of brokers by region. Two are a master and a slave. Eight consecutive seeds cover all.
var rpoShapes = []map[string]int{{}, {lostRegion: 3}, {}, {lostRegion: 2}, {}, {"eu-west": 2}, {}, {}}

// rpoLab is one run of the rpo mix.
type rpoLab struct {
	*faultLab
	brokers map[string]int
	spread  geo.Spread
	flush   configs.Flush
	confirm configs.Confirm
	// localMember is set if the group also has a member in the lost region.
	localMember bool

	nameServer string // of the lost region
	survivors  []jetstream.JetStream
	load       *rpoWorkload
}

// newRPOLab draws the deployment of a seed.
func newRPOLab(t *testing.T, r *result) *rpoLab {
	rng := rand.New(rand.NewPCG(r.Seed, 0))
	return &rpoLab{
		faultLab: &faultLab{t: t, rng: rng, result: r},
		brokers:  rpoShapes[r.Seed%uint64(len(rpoShapes))],
		spread:   oneOf(rng, geo.Spread{}, geo.Spread{}, geo.Spread{Queues: 2, Key: 3}, geo.Spread{Queues: 3, Key: 3}),
		flush:    oneOf(rng, configs.FlushAsync, configs.FlushSync),
		confirm: configs.Confirm{
			Regions:  oneOf(rng, 1, 1, 1, 2),
			Timeout:  time.Second,
			Fallback: oneOf(rng, configs.FallbackRefuse, configs.FallbackRefuse, configs.FallbackAsync),
		},
		localMember: oneOf(rng, false, true),
	}
}

func oneOf[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

func (l *rpoLab) configure(c *configs.Config) {
	c.Failover.DownAfter = 2 * time.Second
	c.Link.Heartbeat = 500 * time.Millisecond
	log := &c.Logs[0]
	log.Later = time.Hour
	log.Flush = l.flush
	log.Confirm = l.confirm
	if l.spread.Several() {
		log.Queues = l.spread.Queues
		log.Key.Token = l.spread.Key
	}
	c.Listen.RocketMQ = testkit.FreePort(l.t)
	c.RocketMQ.Networks = map[geo.Region][]netip.Prefix{lostRegion: {netip.MustParsePrefix("127.0.0.0/8")}}
	if c.Region == lostRegion {
		l.nameServer = c.Listen.RocketMQ
	}
}

// destroyUnderLoad runs the scenario until the surviving regions have failed over and have equal replicas.
func (l *rpoLab) destroyUnderLoad() *rpoHistory {
	l.start()
	for range l.rng.IntN(3) {
		l.interruptPath()
	}
	l.degradePaths()
	// Asynchronous operation begins only after a timeout, so the faults must sometimes last well beyond it.
	l.sleep(l.between(500*time.Millisecond, 3500*time.Millisecond))
	history := l.destroy()
	history.acks = l.load.stopProducers()
	if len(history.asyncPeriods) > 0 && l.confirm.Fallback != configs.FallbackAsync {
		l.t.Fatalf("I17: the log became asynchronous without permission: %v", history.asyncPeriods)
	}

	l.regions.Heal(l.t, survivingRegions[0], survivingRegions[1])
	testkit.Await(l.t, rpoTimeout, l.checkFailedOver)
	l.logf("failed over")
	if err := testkit.Eventually(l.t, rpoTimeout, l.checkReplicasEqual); err != nil {
		l.t.Fatalf("I17: %v", err)
	}
	testkit.Await(l.t, rpoTimeout, func(ctx context.Context) error { return l.readCopies(ctx, history) })
	return history
}

// start returns when every kind of producer has had enough messages acknowledged over paths with latency.
func (l *rpoLab) start() {
	l.logf("brokers %v, %d queues, flush %s, confirm %+v, member in %s: %t", l.brokers, max(l.spread.Queues, 1), l.flush, l.confirm, lostRegion, l.localMember)
	sender := buildRocketMQProgram(l.t, "sender")
	l.regions = StartRegions(l.t, Options{Brokers: l.brokers, ProxyAll: true, CutGossip: len(l.brokers) == 0, Configure: l.configure})
	awaitJoined(l.t, l.regions, l.names()...)
	for _, pair := range l.pairs() {
		l.regions.Delay(l.t, pair[0], pair[1], l.between(10*time.Millisecond, 60*time.Millisecond))
	}

	all := l.regions.All()
	origin := connect(l.t, all[0])
	for _, region := range all[1:] {
		l.survivors = append(l.survivors, connect(l.t, region))
	}
	l.load = newRPOWorkload(l.t, origin, l.spread)
	for _, js := range l.survivors {
		l.load.startMember(js)
	}
	if l.localMember {
		l.load.startMember(origin)
	}
	l.load.startProducers(sender, l.nameServer)
	l.logf("started")
	l.load.awaitAcks(minAcks)
}

// interruptPath cuts any path for a while, and waits until the log acknowledges messages again.
func (l *rpoLab) interruptPath() {
	pair := oneOf(l.rng, l.pairs()...)
	l.cutPath(pair[0], pair[1], oneOf(l.rng, CutReset, CutBlackHole, CutOneWay, CutHalfOpen))
	l.sleep(l.between(200*time.Millisecond, 1500*time.Millisecond))
	l.regions.Heal(l.t, pair[0], pair[1])
	l.logf("healed")
	l.load.awaitAcks(1)
}

// degradePaths slows both paths of the lost region, so that unreplicated messages exist at every moment. It also cuts or
// throttles some paths.
func (l *rpoLab) degradePaths() {
	for _, other := range survivingRegions {
		delay := l.between(100*time.Millisecond, 400*time.Millisecond)
		l.regions.Delay(l.t, lostRegion, other, delay)
		l.result.Faults["slow path"]++
		l.logf("%s to %s takes %s", lostRegion, other, delay.Round(time.Millisecond))
		switch l.rng.IntN(6) {
		case 0, 1:
			l.cutPath(lostRegion, other, oneOf(l.rng, CutReset, CutBlackHole, CutOneWay))
		case 2:
			l.cutPath(other, lostRegion, CutOneWay)
		case 3:
			l.regions.Rate(l.t, lostRegion, other, 8<<10)
			l.result.Faults["low bandwidth"]++
			l.logf("%s to %s has low bandwidth", lostRegion, other)
		}
	}
	if l.rng.IntN(3) == 0 {
		l.cutPath(survivingRegions[0], survivingRegions[1], oneOf(l.rng, CutReset, CutBlackHole))
	}
}

func (l *rpoLab) cutPath(from, to string, how Cut) {
	l.regions.Cut(l.t, from, to, how)
	l.result.Faults[string(how)]++
	l.logf("cut %s to %s: %s", from, to, how)
}

// destroy kills the lost region and deletes its disks. It returns the evidence of the region's asynchronous operation.
func (l *rpoLab) destroy() *rpoHistory {
	l.regions.isolate(l.t, lostRegion) // otherwise the proxies would still deliver the data in flight
	nodes := l.regions.Nodes(lostRegion)
	for _, node := range nodes {
		l.regions.Kill(l.t, node)
	}
	history := &rpoHistory{spread: l.spread, asyncPeriods: asyncPeriods{}, deliveredByOrigin: map[geo.Offset]bool{}}
	for _, node := range nodes {
		history.asyncPeriods.parse(l.regions.Output(l.t, node))
		findDeliveries(l.t, l.regions.site(l.t, node).data, history.deliveredByOrigin)
		l.regions.Wipe(l.t, node)
	}
	l.logf("destroyed %s, which had delivered %d scheduled messages; asynchronous periods: %v", lostRegion, len(history.deliveredByOrigin), history.asyncPeriods)
	return history
}

func (l *rpoLab) checkFailedOver(ctx context.Context) error {
	for _, at := range survivingRegions {
		decision, err := l.regions.RegionStatus(ctx, at, lostRegion)
		if err != nil {
			return err
		}
		if decision.State != states.Down {
			return fmt.Errorf("%s reports: %s", at, decision)
		}
	}
	return nil
}

// streamsOf returns the queues of an origin's log.
func (l *rpoLab) streamsOf(origin string) (names []string) {
	for _, id := range l.spread.CommitLogs(Log, geo.Region(origin)) {
		names = append(names, id.Stream())
	}
	return names
}

// checkReplicasEqual verifies that the lost region's logs have the same end in both surviving regions.
func (l *rpoLab) checkReplicasEqual(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for _, name := range append(l.streamsOf(lostRegion), lostDelayedStream) {
		var ends []uint64
		for _, js := range l.survivors {
			s, err := js.Stream(ctx, name)
			if err != nil {
				return fmt.Errorf("look up %s: %w", name, err)
			}
			ends = append(ends, s.CachedInfo().State.LastSeq)
		}
		if ends[0] != ends[1] {
			return fmt.Errorf("the replicas of %s in %v end at %v", name, survivingRegions, ends)
		}
	}
	return nil
}

// readCopies stores the current content of the surviving regions in the history.
func (l *rpoLab) readCopies(ctx context.Context, history *rpoHistory) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	streams := []string{lostDelayedStream}
	for _, origin := range l.names() {
		streams = append(streams, l.streamsOf(origin)...)
	}
	copies := map[string]regionContent{}
	for i, region := range survivingRegions {
		copies[region] = regionContent{}
		for _, name := range streams {
			if err := copies[region].read(ctx, l.survivors[i], name); err != nil {
				return fmt.Errorf("read %s in %s: %w", name, region, err)
			}
		}
	}
	history.copies = copies
	return nil
}

// admitSurvivors does what an operator must do if too few regions are left to confirm the deliveries of delayed messages.
func (l *rpoLab) admitSurvivors() {
	if l.confirm.Regions < len(survivingRegions) || l.confirm.Fallback == configs.FallbackAsync {
		return
	}
	for _, region := range survivingRegions {
		testkit.Await(l.t, rpoTimeout, func(context.Context) error {
			out, code := testkit.Run(l.t, "log", "admit", l.streamsOf(region)[0], "--for", "1h", "--yes", "--admin", l.regions.admin(region))
			if code != 0 {
				return fmt.Errorf("geomq log admit exited with code %d:\n%s", code, out)
			}
			return nil
		})
	}
}

// awaitDelivered returns the result of checkDelivered once that has no violations, or after rpoTimeout.
func (l *rpoLab) awaitDelivered(history *rpoHistory) rpoFindings {
	err := testkit.Eventually(l.t, rpoTimeout, func(ctx context.Context) error {
		history.processed = l.load.processedSoFar()
		found := history.checkDelivered()
		if found.unprocessed > 0 { // reading all logs is expensive, so it waits for the group
			return found.err()
		}
		if err := l.readCopies(ctx, history); err != nil {
			return err
		}
		found = history.checkDelivered()
		return found.err()
	})
	if err != nil { // the copies may be outdated, and would then blame messages that were delivered since
		l.t.Errorf("I17: the deliveries were not verified within %s", rpoTimeout)
		l.recordError(l.readCopies(l.t.Context(), history))
	}
	return history.checkDelivered()
}
