package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// TestLab runs the mix of all faults for a few seconds. TestSlowLab runs every mix for longer.
func TestLab(t *testing.T) {
	parallel.SkipUnlessSampled(t) // before the lab registers its report
	parallel.Long(t)
	mixes[len(mixes)-1].run(t, testkit.Seed(t), 6*time.Second)
}

// convergeTimeout is how long replicas may take to converge after the last heal (I9). Transferring the backlog over
// loopback takes almost no time.
const convergeTimeout = 30 * time.Second

// faultLab is one deployment under one mix of faults.
type faultLab struct {
	t         *testing.T
	regions   *Regions
	load      *Workload
	rng       *rand.Rand
	result    *result
	groupLoad *groupWorkload     // or nil
	commands  []*testkit.Process // operator commands that may still be running
	restarted []string           // the nodes that awaitRestarted has yet to wait for
	// away are the periods from a region's failure to its failback. The last one has no end while a region is down.
	away []outage

	features    *featureWorkload // or nil
	bucketHome  string
	pausedLinks []string
}

// run injects faults under load for at least duration, heals the deployment and checks the invariants.
func (m mix) run(t *testing.T, seed uint64, duration time.Duration) {
	m.into(t, newResult(m.name, seed, duration))
}

// into is like run, but records the outcome in r, which is complete when t has ended.
func (m mix) into(t *testing.T, r *result) {
	t.Cleanup(func() { r.end(t) })
	if m.custom != nil {
		m.custom(t, r)
		return
	}
	m.inject(t, r)
}

// inject runs a mix that is not custom.
func (m mix) inject(t *testing.T, r *result) {
	l := &faultLab{t: t, rng: rand.New(rand.NewPCG(r.Seed, 0)), result: r}
	duration := time.Duration(r.Seconds * float64(time.Second))
	l.regions = StartRegions(t, Options{CutGossip: m.brokers == nil, ProxyAll: m.proxyAll, PowerCuts: m.disks, Configure: m.configure, Brokers: m.brokers})
	t.Cleanup(l.logFaults)
	if m.group {
		l.startGroup()
	}
	rate, round := 400, l.round
	if m.features {
		rate, round = 10, l.featureRound
		l.startFeatures()
	}
	l.load = startWorkload(t, l.regions, traffic{rate: rate, padding: m.padding}, r.Seed)
	l.load.Include(t, l.regions.Slaves()...)
	l.recover() // a log that was never replicated can lose even its offsets with a disk
	m.network(l)
	for began := time.Now(); time.Since(began) < duration && !t.Failed(); {
		round(m)
	}
	l.resetNetwork()
	if m.features {
		l.checkFeatures()
	}
	if m.group {
		l.awaitFailback()
	}
	l.load.Finish(t, convergeTimeout)
	l.recover()
	l.recordError(l.verified())
	l.check()
	if m.group {
		l.checkGroup()
	}
	if m.features && !t.Failed() {
		l.checkErasure()
	}
}

// check runs the checker, even after earlier failures.
func (l *faultLab) check() {
	l.load.AllowReportedLoss(l.t, l.regions)
	account, err := l.load.Evaluate(l.t.Context(), l.regions.ledgers(l.t))
	l.recordError(err)
	l.result.account(l.load, account)
}

// recordError records a non-nil error without stopping the run.
func (l *faultLab) recordError(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Error(err)
		l.result.Failures = append(l.result.Failures, err.Error())
	}
}

// round begins up to m.maxFaults faults in sequence and ends them in random order. It waits for all replicas to catch
// up in half of the rounds, and after any fault that runs alone.
func (l *faultLab) round(m mix) {
	var active []fault
	taken := map[string]bool{}
	alone := false
	for n := 1 + l.rng.IntN(m.maxFaults); n > 0 && !alone; n-- {
		f := m.draw[l.rng.IntN(len(m.draw))](l)
		pause := l.between(0, 300*time.Millisecond)
		if taken[f.target] || f.alone && len(active) > 0 {
			continue
		}
		taken[f.target], alone = true, f.alone
		l.sleep(pause)
		f.begin()
		l.result.Faults[f.name]++
		active = append(active, f)
	}
	l.sleep(l.between(m.minDuration, m.maxDuration))
	l.rng.Shuffle(len(active), func(i, j int) { active[i], active[j] = active[j], active[i] })
	for _, f := range active {
		f.end()
	}
	l.awaitRestarted()
	if l.rng.IntN(2) == 0 || alone {
		if m.group {
			l.awaitFailback()
		}
		l.recover()
	}
}

// restart launches killed nodes. It does not wait: a node may not become ready before the other faults of the round have ended.
func (l *faultLab) restart(nodes ...string) {
	for _, node := range nodes {
		l.regions.Launch(l.t, node)
	}
	l.restarted = append(l.restarted, nodes...)
}

// awaitRestarted waits until the nodes that restart has launched are ready.
func (l *faultLab) awaitRestarted() {
	for _, node := range l.restarted {
		l.regions.site(l.t, node).awaitReady(l.t)
	}
	l.restarted = nil
}

func (l *faultLab) between(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(l.rng.Int64N(int64(hi-lo)))
}

// sleep lets the workload run. The test fails if a region exits unexpectedly.
func (l *faultLab) sleep(d time.Duration) {
	l.t.Helper()
	select {
	case <-time.After(d):
	case <-l.t.Context().Done():
	}
	if err := l.regions.Failed(); err != nil {
		l.t.Fatal(err)
	}
}

// recover waits until every replica has what its origin has now.
func (l *faultLab) recover() {
	l.t.Helper()
	began := time.Now()
	var ends map[string]uint64
	err := testkit.Eventually(l.t, convergeTimeout, func(ctx context.Context) error {
		if ends == nil {
			found, err := l.load.Ends(ctx)
			if err != nil {
				return err
			}
			ends = found
		}
		return l.load.Reached(ctx, ends)
	})
	if err != nil {
		l.recordError(fmt.Errorf("I9: %w", err))
	}
	l.result.recovered(time.Since(began))
}

// resetNetwork removes latency and fragmentation.
func (l *faultLab) resetNetwork() {
	for _, p := range l.pairs() {
		l.regions.Delay(l.t, p[0], p[1], 0)
		l.regions.Slice(l.t, p[0], p[1], 0)
	}
}

// verified runs `geomq verify` until all holders are equal.
func (l *faultLab) verified() error {
	return testkit.Eventually(l.t, convergeTimeout, func(context.Context) error {
		out, code := testkit.Run(l.t, "verify", "--admin", l.regions.All()[0].Admin)
		if code != 0 {
			return fmt.Errorf("geomq verify exits with %d:\n%s", code, out)
		}
		return nil
	})
}

// pairs returns the pairs of regions that have proxies between them.
func (l *faultLab) pairs() [][2]string {
	var pairs [][2]string
	all := l.regions.All()
	for i, a := range all {
		for _, b := range all[i+1:] {
			if l.regions.paths[pull{a.Name, b.Name}] != nil && l.regions.paths[pull{b.Name, a.Name}] != nil {
				pairs = append(pairs, [2]string{a.Name, b.Name})
			}
		}
	}
	return pairs
}

// logFaults logs the injected faults if the test failed.
func (l *faultLab) logFaults() {
	if l.t.Failed() {
		l.t.Logf("faults so far: %s", l.result.faultSummary())
	}
}
