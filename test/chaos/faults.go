package chaos

import (
	"testing"
	"time"

	"geomq/internal/tool/lab"
)

// Kill kills a region's process with SIGKILL.
func (r *Regions) Kill(t testing.TB, region string) {
	t.Helper()
	s := r.site(t, region)
	s.up = false
	s.process.Kill()
}

// Launch starts a killed region without waiting for it.
func (r *Regions) Launch(t testing.TB, region string) {
	t.Helper()
	s := r.site(t, region)
	if !s.process.Ended() {
		t.Fatalf("%s is still running: kill it first", region)
	}
	s.launch(t)
}

// Restart starts a killed region and waits until it is ready.
func (r *Regions) Restart(t testing.TB, region string) {
	t.Helper()
	r.Launch(t, region)
	r.site(t, region).awaitReady(t)
}

// Stop pauses a region with SIGSTOP. Its connections stay open.
func (r *Regions) Stop(t testing.TB, region string) {
	t.Helper()
	r.site(t, region).process.Pause()
}

// Continue resumes a stopped region.
func (r *Regions) Continue(t testing.TB, region string) {
	t.Helper()
	r.site(t, region).process.Resume()
}

// Cut breaks the path between a and b. CutOneWay drops traffic from a to b. CutHalfOpen resets a's end of the
// connections and needs no Heal. All cuts except CutHalfOpen also drop gossip datagrams.
func (r *Regions) Cut(t testing.TB, a, b string, how Cut) {
	t.Helper()
	aPulls, bPulls := r.path(t, a, b), r.path(t, b, a)
	switch how {
	case CutReset:
		aPulls.Reset()
		bPulls.Reset()
		r.cutGossip(t, b, a, how)
	case CutBlackHole:
		aPulls.Lose(lab.Upward, lab.Downward)
		bPulls.Lose(lab.Upward, lab.Downward)
		r.cutGossip(t, b, a, how)
	case CutOneWay:
		aPulls.Lose(lab.Upward)
		bPulls.Lose(lab.Downward)
	case CutHalfOpen:
		aPulls.HalfOpen(false)
		bPulls.HalfOpen(true)
		return
	default:
		t.Fatalf("unknown cut %q", how)
	}
	r.cutGossip(t, a, b, how)
}

// relayOf returns the gossip relay of a region, or nil if its gossip is direct.
func (r *Regions) relayOf(region string) *relay {
	for _, s := range r.sites {
		if s.region == region {
			return s.relay
		}
	}
	return nil
}

// cutGossip drops gossip in one direction.
func (r *Regions) cutGossip(t testing.TB, from, to string, how Cut) {
	t.Helper()
	if gate := r.relayOf(to); gate != nil {
		gate.block(r.site(t, from).gossip, how)
	}
}

func (r *Regions) healGossip(t testing.TB, from, to string) {
	t.Helper()
	if gate := r.relayOf(to); gate != nil {
		gate.unblock(r.site(t, from).gossip)
	}
}

// Heal undoes Cut. It does not reset Delay, Slice or Rate.
func (r *Regions) Heal(t testing.TB, a, b string) {
	t.Helper()
	r.path(t, a, b).Heal()
	r.path(t, b, a).Heal()
	r.healGossip(t, a, b)
	r.healGossip(t, b, a)
}

// Delay sets the one-way latency between a and b.
func (r *Regions) Delay(t testing.TB, a, b string, d time.Duration) {
	t.Helper()
	r.path(t, a, b).Delay(d)
	r.path(t, b, a).Delay(d)
	for _, way := range [][2]string{{a, b}, {b, a}} {
		if gate := r.relayOf(way[1]); gate != nil {
			gate.delay(r.site(t, way[0]).gossip, d)
		}
	}
}

// Slice splits the traffic between a and b into writes of at most n bytes. Zero disables it.
func (r *Regions) Slice(t testing.TB, a, b string, n int) {
	t.Helper()
	r.path(t, a, b).Slice(n)
	r.path(t, b, a).Slice(n)
}

// Rate limits each connection between a and b to n bytes per second in each direction. Zero removes the limit.
func (r *Regions) Rate(t testing.TB, a, b string, n int) {
	t.Helper()
	r.path(t, a, b).Rate(n)
	r.path(t, b, a).Rate(n)
}

// isolate black-holes all paths of a region until rejoin is called.
func (r *Regions) isolate(t testing.TB, region string) {
	t.Helper()
	for _, other := range r.All() {
		if other.Name != region {
			r.Cut(t, region, other.Name, CutBlackHole)
		}
	}
}

func (r *Regions) rejoin(t testing.TB, region string) {
	t.Helper()
	for _, other := range r.All() {
		if other.Name != region {
			r.Heal(t, region, other.Name)
		}
	}
}
