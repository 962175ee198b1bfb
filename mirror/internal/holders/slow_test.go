package holders

import (
	"testing"
	"time"

	"geomq/geo"
)

// slowWorld has an origin and one relay, which both grow by 10 entries per step. Their paths carry the given entries per step.
func slowWorld(t *testing.T, direct, detour geo.Offset) *world {
	w := newWorld(t, "us", "eu")
	w.at("us").bandwidth = direct
	w.at("eu").bandwidth = detour
	for _, r := range w.regions {
		r.rate = 10
	}
	return w.start().within(time.Second, "us")
}

func TestLinkStaysAwayFromALossyOrigin(t *testing.T) {
	w := slowWorld(t, 3, 100)
	w.c.SetPath(OriginPath{Lossy: true})
	w.within(9*time.Second, "eu").stays(2*time.Hour, "eu")
	w.at("us").bandwidth = 100
	w.c.SetPath(OriginPath{})
	w.within(2*time.Second, "us").stays(time.Hour, "us")
}

func TestSlowOriginIsRetriedWithBackoff(t *testing.T) {
	w := slowWorld(t, 3, 100)
	w.check = func() {
		if behind := w.at("us").last - w.applied; behind > 10_000 {
			w.fail("the replica is more than 10 s behind")
		}
	}
	if w.run(2 * time.Hour); w.pulls > 14 {
		w.fail("%d sessions", w.pulls)
	}
}

// The replica's own connection is the bottleneck, so no holder is faster.
func TestLinkReturnsFromARelayThatIsNoFaster(t *testing.T) {
	w := slowWorld(t, 3, 3)
	w.within(9*time.Second, "eu").within(10*time.Second, "us").stays(RateTTL-time.Second, "us")
}

func TestLinkThatCatchesUpSoonKeepsItsHolder(t *testing.T) {
	w := slowWorld(t, 20, 100)
	for _, r := range w.regions {
		r.last += 50_000
	}
	w.stays(2*time.Minute, "us")
}

func TestSlowOriginIsBetterThanAFailedRelay(t *testing.T) {
	for name, fail := range map[string]func(*world){
		"unreachable":       func(w *world) { w.cut("eu") },
		"without new entry": func(w *world) { w.at("eu").rate = 0 },
	} {
		t.Run(name, func(t *testing.T) {
			w := slowWorld(t, 3, 100)
			w.c.SetPath(OriginPath{Lossy: true})
			w.within(9*time.Second, "eu").run(10 * time.Second)
			fail(w)
			w.within(7*time.Second, "us").stays(time.Minute, "us")
		})
	}
}
