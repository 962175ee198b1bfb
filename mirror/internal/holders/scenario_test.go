package holders

import (
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/geo"
)

func TestNoQueriesWhileOriginIsHealthy(t *testing.T) {
	w := three(t)
	w.at("us").rate = 1
	w.start().within(time.Second, "us").stays(time.Hour, "us")
	if w.asks != 0 || w.pulls != 1 {
		t.Errorf("%d queries, %d sessions", w.asks, w.pulls)
	}
	if v := w.c.View(w.now); v.Current != "us" || v.Why != "" || len(v.Holders) != 3 {
		t.Errorf("%+v", v)
	}
}

func TestFailoverFromBlackHoleWithinFiveSeconds(t *testing.T) {
	for offset := range 10 {
		w := three(t)
		w.start().run(time.Minute + time.Duration(offset)*100*time.Millisecond)
		for _, p := range w.regions {
			p.last += 10
		}
		w.at("us").stalled = true // messages in flight are lost
		w.cut("us").within(sessionTimeout+800*time.Millisecond, "eu").run(step)
		if w.applied != 1010 {
			w.fail("nothing comes from the relay")
		}
		if why := w.c.View(w.now).Why; why != "us does not answer" {
			t.Errorf("why: %s", why)
		}
	}
}

// Hundreds of links may wait for a region at once, so none may spin.
func TestNoBusyLoopWithoutHolders(t *testing.T) {
	w := newWorld(t, "us")
	looks := 0
	w.check = func() {
		if w.session == nil && w.next <= w.now+time.Millisecond {
			looks++
		}
	}
	w.start().kill("us").run(time.Minute)
	if looks > 5 {
		t.Errorf("the chooser woke up immediately %d times", looks)
	}
}

// Each region has a waiting link that queries all the others.
func TestRelayQueriesScaleDownWithManyRegions(t *testing.T) {
	regions := []geo.Region{"us", "eu", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o"}
	w := newWorld(t, regions...)
	w.start().run(time.Minute)
	for _, region := range regions {
		w.kill(region)
	}
	if w.run(time.Minute); w.asks > 5*60 { // the origin each second, 14 relays each 5 s, and all at first
		t.Errorf("%d queries in a minute", w.asks)
	}
	w = newWorld(t, regions...)
	w.start().run(time.Minute)
	w.kill("us").within(time.Second, "eu")
	before := w.asks
	if w.run(time.Minute); w.asks-before < 13*int(time.Minute/ReplyTTL-1) { // otherwise it would not know of a better relay
		t.Errorf("%d queries in a minute on a relay: replies expire before the next ones arrive", w.asks-before)
	}
}

func TestFailoverFromLostConnectionWithinASecond(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.kill("us").within(time.Second, "eu").stays(time.Minute, "eu")
}

func TestBrokenConnectionReconnectsToOrigin(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.over(Failed, "lost")
	w.within(200*time.Millisecond, "us").stays(time.Minute, "us")
	if w.c.View(w.now).Switches != 0 {
		t.Error("the link switched holders")
	}
}

func TestFailbackToHealthyOrigin(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.kill("us").run(30 * time.Second)
	w.heal("us").stays(time.Second, "eu").within(2500*time.Millisecond, "us").stays(time.Hour, "us")
	if s := w.c.View(w.now).Switches; s != 2 {
		t.Errorf("%d switches", s)
	}
}

func TestNoFailbackToRecoveringOrigin(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.kill("us")
	w.at("us").ready = false
	w.run(10*time.Second).heal("us").stays(time.Minute, "eu")
	if why := w.c.View(w.now).Why; why != "us does not serve the log yet" {
		t.Errorf("why: %s", why)
	}
	w.at("us").ready = true
	w.within(3*time.Second, "us")
}

// An origin that flaps every few seconds must not interrupt the link each time.
func TestHoldDownGrowsForFlappingOrigin(t *testing.T) {
	for _, period := range []time.Duration{3 * time.Second, 5 * time.Second, 8 * time.Second, 20 * time.Second} {
		w := three(t)
		w.at("us").rate, w.at("eu").rate, w.at("ap").rate = 1, 1, 1
		w.start().run(10 * time.Second)
		for range 20 * time.Minute / (2 * period) {
			w.kill("us").run(period)
			w.heal("us").run(period)
		}
		if s := w.c.View(w.now).Switches; s > 14 {
			t.Errorf("period %s: %d switches in 20 minutes", period, s)
		}
		w.run(MaxHoldDown+3*time.Second).stays(2*StablePeriod, "us")
		w.kill("us").run(10*time.Second).heal("us").within(3*time.Second, "us") // the hold-down time was reset
	}
}

// During a long hold-down, the replicas can only pull from each other, and none receives the origin's new entries.
func TestFlappingOriginIsRetriedIfOnlyItHasMore(t *testing.T) {
	for _, still := range []bool{false, true} { // relays that have more entries but stall
		w := three(t)
		w.start().run(10 * time.Second)
		for range 10 {
			w.kill("us").run(5 * time.Second)
			w.heal("us").run(5 * time.Second)
		}
		w.kill("us").run(5 * time.Second)
		w.at("us").last += 1000
		limit := StallTimeout + 2*time.Second
		if still {
			limit += StallTimeout // for the second relay
			for _, relay := range []geo.Region{"eu", "ap"} {
				w.at(relay).last += 1000
				w.at(relay).stalled = true
			}
		}
		w.heal("us").within(limit, "us").run(time.Second)
		if w.applied != w.at("us").last {
			w.fail("the replica ends at %d", w.applied)
		}
	}
}

func TestLinkFindsSurvivorInAnyFailureOrder(t *testing.T) {
	names := []geo.Region{"us", "eu", "ap", "sa"}
	for _, order := range permutations(names) {
		for _, hole := range []bool{false, true} {
			w := newWorld(t, names...)
			w.start().run(5 * time.Second)
			for i, name := range order[:3] {
				if hole {
					w.cut(name)
				} else {
					w.kill(name)
				}
				w.run(5 * time.Second)
				if !slices.Contains(order[i+1:], w.from()) {
					w.fail("order %v, black holes %t: %d have died, and the link streams from %q", order, hole, i+1, w.from())
				}
				w.run(3 * time.Second)
			}
			w.kill(order[3]).run(time.Minute).heal(order[1]).within(3*time.Second, order[1])
		}
	}
}

func permutations(names []geo.Region) [][]geo.Region {
	if len(names) == 0 {
		return [][]geo.Region{nil}
	}
	var all [][]geo.Region
	for i, first := range names {
		for _, rest := range permutations(slices.Delete(slices.Clone(names), i, i+1)) {
			all = append(all, append([]geo.Region{first}, rest...))
		}
	}
	return all
}

func TestRelayChosenByOffsetThenLatency(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.at("eu").last, w.at("ap").last = 1500, 1600
	w.kill("us").within(time.Second, "eu") // as far as ap, with lower latency

	w = three(t)
	w.start().run(time.Minute)
	w.at("eu").last, w.at("ap").last = 1500, 2600
	w.kill("us").within(time.Second, "ap")

	w = three(t)
	w.start().run(time.Minute)
	w.at("eu").last, w.at("ap").last = 1000, 1001 // the nearer relay has no new entries
	w.kill("us").within(time.Second, "ap")

	w = three(t)
	w.start().run(time.Minute)
	w.at("eu").last, w.at("ap").last = 900, 1000 // the nearer relay lags the replica
	w.kill("us").within(time.Second, "ap")
}

func TestSwitchFromStalledRelay(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.kill("us").within(time.Second, "eu").run(10 * time.Second)
	w.at("eu").stalled = true
	w.at("eu").last, w.at("ap").last = 1100, 1100
	w.stays(StallTimeout, "eu").within(1500*time.Millisecond, "ap").stays(time.Minute, "ap")
}

func TestNoSwitchWithoutBetterHolder(t *testing.T) {
	w := newWorld(t, "us", "eu")
	w.start().run(time.Minute)
	w.at("us").stalled, w.at("us").last = true, 1100
	w.stays(time.Minute, "us") // the relay has no more than the replica
	w.at("eu").last = 1100
	w.within(2*time.Second, "eu")
	w.at("us").stalled = false
	w.within(AvoidPeriod+3*time.Second, "us")
}

func TestAbandonedRelayIsLastResort(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.kill("us").within(time.Second, "eu").run(10 * time.Second)
	w.at("eu").stalled = true
	w.at("eu").last, w.at("ap").last = 1100, 1100
	w.within(StallTimeout+1500*time.Millisecond, "ap").run(time.Second)
	w.at("eu").stalled = false
	w.kill("ap").within(time.Second, "eu")
}

func TestRelayThatRefusesSessionsIsAvoided(t *testing.T) {
	w := three(t)
	w.at("eu").refuses = Failed
	w.start().run(time.Minute)
	w.kill("us").within(3*time.Second, "ap").stays(time.Minute, "ap")
}

func TestRepliesExpire(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.kill("us").run(10 * time.Second).heal("us").run(time.Hour)
	w.cut("eu").kill("us").within(time.Second, "ap")
}

func TestIdleRelaysDiscoverThird(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.kill("us").within(time.Second, "eu").run(time.Minute)
	w.at("ap").last = 1001
	w.within(RelayQueryInterval+StallTimeout+time.Second, "ap")
}

func TestSwitchFromRelayLaggingByEntries(t *testing.T) {
	w := three(t)
	w.at("eu").rate, w.at("ap").rate = 10, 10
	w.at("eu").last, w.at("ap").last = 100_000, 100_000
	w.start().run(time.Minute)
	w.kill("us").within(time.Second, "eu").run(10 * time.Second)
	w.at("ap").last = w.at("eu").last + MaxLagEntries + 1000
	w.within(RelayQueryInterval+QueryInterval+time.Second, "ap").stays(time.Minute, "ap")
}

func TestSwitchFromRelayLaggingByTime(t *testing.T) {
	for lag, left := range map[time.Duration]bool{5 * time.Second: false, 15 * time.Second: true} {
		w := three(t)
		w.at("eu").rate, w.at("ap").rate = 1, 1
		w.start().run(time.Minute)
		w.kill("us").within(time.Second, "eu").run(time.Second)
		w.at("ap").last = w.at("eu").last + geo.Offset(lag/step)
		w.run(MaxLagDuration + RelayQueryInterval + time.Second)
		if got := w.from() == "ap"; got != left {
			w.fail("%s behind: the link is with %s", lag, w.from())
		}
	}
}

func TestNoFlappingBetweenAlternatingRelays(t *testing.T) {
	w := three(t)
	w.at("us").rate, w.at("eu").rate, w.at("ap").rate = 100, 100, 100 // 10,000 entries a second
	w.start().run(10 * time.Second)
	w.kill("us").within(time.Second, "eu")
	for i := range 300 {
		if i%2 == 0 {
			w.at("eu").last += 3000
		} else {
			w.at("ap").last += 3000
		}
		w.run(time.Second)
	}
	if s := w.c.View(w.now).Switches; s > 2 {
		t.Errorf("%d switches in five minutes", s)
	}
}

func TestDivergedRelayIsAvoidedWithoutHalt(t *testing.T) {
	for _, class := range []Class{Contradicts, Missing} {
		w := three(t)
		w.at("eu").refuses = class
		w.start().run(time.Minute)
		w.kill("us").within(time.Second, "ap")
		if w.c.Halted() {
			t.Error("halted")
		}
		eu := w.c.View(w.now).Holders[1]
		if eu.AvoidedUntil <= w.now || eu.AvoidedUntil > w.now+AvoidPeriod || eu.Avoided == "" {
			t.Errorf("%+v", eu)
		}
	}
}

func TestDivergedRelaysWaitForUnreachableOrigin(t *testing.T) {
	w := three(t)
	w.at("eu").refuses, w.at("ap").refuses = Contradicts, Contradicts
	w.start().run(time.Minute)
	w.kill("us").run(time.Minute)
	if w.c.Halted() {
		t.Error("halted although the origin has not replied")
	}
	w.heal("us").within(1500*time.Millisecond, "us")
}

func TestDivergedOriginHaltsLink(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.at("us").refuses = Contradicts
	w.over(Failed, "lost")
	w.run(time.Second)
	pulls := w.pulls
	w.run(time.Minute)
	if !w.c.Halted() || w.pulls-pulls < 10 || w.pulls-pulls > 13 {
		t.Errorf("halted: %t, %d sessions in a minute", w.c.Halted(), w.pulls-pulls)
	}
	for _, line := range w.log {
		if strings.Contains(line, "pull from eu") || strings.Contains(line, "pull from ap") {
			t.Errorf("a relay is believed instead of the origin: %s", line)
		}
	}
	w.at("us").refuses = Left
	w.within(HaltInterval+time.Second, "us").run(time.Second)
	if w.c.Halted() {
		t.Error("still halted")
	}
}

func TestOffsetsMissingAtOriginComeFromRelay(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.at("us").refuses = Missing
	w.at("ap").last = 1500
	w.over(Failed, "lost")
	w.within(2*time.Second, "ap").run(time.Second)
	if w.applied != 1500 {
		w.fail("the gap is not passed")
	}
	w.at("us").refuses, w.at("us").last = Left, 1500
	w.within(AvoidPeriod+3*time.Second, "us")
}

func TestOffsetsMissingEverywhereHaltLink(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.at("us").refuses = Missing
	w.over(Failed, "lost")
	w.run(2 * time.Second)
	if !w.c.Halted() {
		w.fail("nobody has more, and the link is not halted")
	}
	asks := w.asks
	w.run(time.Minute)
	if n := w.asks - asks; !w.c.Halted() || n > 60 {
		t.Errorf("%d queries in a minute; halted: %t", n, w.c.Halted())
	}
	w.at("eu").last = 1500
	w.within(HaltInterval+2*time.Second, "eu").run(time.Second)
	if w.c.Halted() {
		t.Error("still halted")
	}
}

func TestHighestOffsetWinsWithoutOrigin(t *testing.T) {
	w := newWorld(t, "eu", "ap", "sa")
	w.cfg.NoOrigin = true
	w.at("ap").last = 5000
	w.start().within(time.Second, "ap").stays(time.Minute, "ap")

	w = newWorld(t, "eu", "ap")
	w.cfg.NoOrigin = true
	w.at("eu").refuses, w.at("ap").refuses = Contradicts, Missing
	w.start().run(2 * time.Second)
	if !w.c.Halted() {
		w.fail("every holder contradicts, and the link is not halted")
	}
	pulls := w.pulls
	w.run(time.Minute)
	if n := w.pulls - pulls; n < 15 || n > 30 {
		t.Errorf("%d sessions in a minute", n)
	}
	w.at("ap").refuses = Left
	w.within(HaltInterval+2*time.Second, "ap")
}

func TestUnusableReplicaHaltsWithAnyHolder(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.kill("us").within(time.Second, "eu")
	w.over(Unusable, "refused")
	w.run(2 * time.Second)
	if !w.c.Halted() {
		t.Error("not halted")
	}
}

func TestRelayNeedsCurrentEpochsAndNextOffset(t *testing.T) {
	w := three(t)
	w.epochs = geo.Epochs{{Number: 1, PrevEnd: 0, First: 1}, {Number: 2, PrevEnd: 500, First: 900}}
	w.at("us").epochs, w.at("ap").epochs = w.epochs, w.epochs
	w.at("eu").last = 2000
	w.start().run(time.Minute)
	w.kill("us").within(time.Second, "ap").stays(time.Minute, "ap")

	w = three(t)
	w.start().run(time.Minute)
	w.at("eu").first, w.at("eu").last = 1500, 2000
	w.kill("us").within(time.Second, "ap").stays(time.Minute, "ap")
}

func TestStartWithOriginDownUsesRelay(t *testing.T) {
	w := three(t)
	w.cut("us")
	w.start().within(1500*time.Millisecond, "eu")
}

func TestStartPrefersHighLatencyOrigin(t *testing.T) {
	w := three(t)
	w.at("us").handshake = 700 * time.Millisecond
	w.start().stays(0, "").within(time.Second, "us").stays(time.Minute, "us")
	if w.c.View(w.now).Switches != 0 {
		t.Error("the link tried another holder first")
	}
}

func TestFailoverFromOriginThatRefusesSessions(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.at("us").refuses = Failed
	w.over(Failed, "lost")
	w.within(2*time.Second, "eu").run(time.Second)
	switches := w.c.View(w.now).Switches
	w.run(10 * time.Minute)
	if n := w.c.View(w.now).Switches - switches; n > 0 {
		t.Errorf("%d switches", n)
	}
	w.at("us").refuses = Left
	w.within(MaxHoldDown+3*time.Second, "us")
}

// An origin that refused sessions while its queues were changed has grown meanwhile, and its replicas, which all lost
// it, can only pull from each other.
func TestOriginThatRefusedSessionsGetsGrace(t *testing.T) {
	for _, rounds := range []int{1, 4, 10} {
		w := three(t)
		w.start().run(time.Minute)
		for range rounds {
			w.at("us").refuses = Failed
			w.over(Failed, "lost")
			w.run(2 * time.Second)
			w.at("us").refuses = Left
			w.run(3 * time.Second)
		}
		w.at("us").refuses = Failed
		w.over(Failed, "lost")
		w.run(2 * time.Second)
		w.at("us").refuses = Left
		for _, relay := range []geo.Region{"eu", "ap"} { // each believes that the other has more
			w.at(relay).last += 10
			w.at(relay).stalled = true
		}
		w.at("us").last += 1000
		w.within(2*StallTimeout+4*time.Second, "us").run(time.Second)
		if w.applied != w.at("us").last {
			w.fail("the replica ends at %d", w.applied)
		}
	}
}

func TestOnlyFirstHolderIsUsedWithoutQueries(t *testing.T) {
	w := three(t)
	w.cfg.NoQueries = true
	w.start().run(time.Minute)
	w.kill("us").run(time.Minute)
	pulls := w.pulls
	w.heal("us").within(time.Second, "us")
	if w.asks != 0 || pulls < 60 {
		t.Errorf("%d queries, %d sessions", w.asks, pulls)
	}
}

func TestOriginDownCausesNoRetryStorm(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.kill("us").run(10 * time.Second)
	asks, pulls := w.asks, w.pulls
	w.run(10 * time.Minute)
	if n := w.asks - asks; n > 600+200+10 || w.pulls != pulls {
		t.Errorf("%d queries and %d sessions in ten minutes", n, w.pulls-pulls)
	}
}

// The replica has entries that its origin has lost.
func TestOriginWithLostTailHaltsLink(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.kill("us").run(10 * time.Second)
	w.at("us").last = 900
	w.heal("us").run(10 * time.Second)
	if !w.c.Halted() {
		w.fail("the origin reports an earlier end, and the link continues with %q", w.from())
	}
	w.at("us").ready = false // it fetches its tail back
	w.at("us").last = 1000
	w.run(3 * time.Second)
	w.at("us").ready = true
	w.within(HaltInterval+3*time.Second, "us")
}

func TestStaleReplyIsNotALostTail(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.kill("us").run(10 * time.Second)
	w.at("us").last = 999
	w.heal("us").run(1500 * time.Millisecond)
	w.at("us").last = 1000
	w.within(3*time.Second, "us")
	if slices.ContainsFunc(w.log, func(line string) bool { return strings.Contains(line, "ahead") }) {
		t.Error("the origin was pulled from too early")
	}
}

// An origin that returns in a new epoch without the old epoch's entries has nothing before the epoch's first offset,
// but the replica needs none of those offsets.
func TestOriginStartingAfterSkippedOffsetsIsUsable(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	w.kill("us").run(10 * time.Second)
	us := w.at("us")
	us.epochs = geo.Epochs{{Number: 1, First: 1}, {Number: 2, PrevEnd: w.applied, First: 51_001}}
	us.first, us.last = 51_001, 51_000
	w.heal("us").within(3*time.Second, "us").stays(time.Minute, "us")
}

// An origin that was closed for a while, or returns in a new epoch, accepts entries that no other holder has. However
// often it has failed recently, its replicas must not wait for the hold-down time.
func TestImmediateFailbackIfOnlyOriginHasMore(t *testing.T) {
	for losses := range 5 {
		w := three(t)
		w.start().run(time.Minute)
		for range losses {
			w.kill("us").run(4 * time.Second).heal("us").run(6 * time.Second)
		}
		w.at("us").ready = false
		w.kill("us").heal("us").within(time.Second, "eu").run(2 * time.Second)
		w.at("us").ready = true
		if losses%2 == 0 {
			w.at("us").last += 10
			w.within(RecoveryQueryInterval+StarveTimeout+400*time.Millisecond, "us")
			continue
		}
		w.at("us").epochs = append(geo.FirstEpochs(), geo.Epoch{Number: 2, PrevEnd: 1000, First: 5001})
		w.within(RecoveryQueryInterval+400*time.Millisecond, "us")
	}
}

// The replica adopts its holder's epochs and stays with that holder, even after repeated failures.
func TestAdoptingEpochsIsNotAFailure(t *testing.T) {
	w := three(t)
	w.start().run(time.Minute)
	for range 3 {
		w.kill("us").run(4*time.Second).heal("us").within(MaxHoldDown, "us")
	}
	pulls := w.pulls
	w.over(Renewed, "new epochs")
	w.within(200*time.Millisecond, "us")
	if w.pulls != pulls+1 {
		w.fail("%d sessions were opened for it", w.pulls-pulls)
	}
}
