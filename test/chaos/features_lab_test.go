package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
)

// shapes are the deployments of the feature mix, as the number of brokers by region. Two are a master and a slave.
var shapes = []map[string]int{
	{},
	{"us-east": 3},
	{"us-east": 2},
	{"us-east": 3, "ap-south": 2},
}

const featureMixName = "features"

// featureMix returns the mix that tests delayed messages, transactions, buckets and groups. The seed selects its shape.
func featureMix(seed uint64) mix {
	m := mix{name: featureMixName, features: true, maxFaults: 3, minDuration: time.Second, maxDuration: 12 * time.Second, network: healthyNetwork, configure: configureFeatures}
	if shape := shapes[seed%uint64(len(shapes))]; len(shape) > 0 {
		m.brokers = shape
	} else {
		m.disks = true
	}
	return m
}

func configureFeatures(c *configs.Config) {
	fastFailback(c)
	enableSlaveReads(c)
	c.Logs = append(c.Logs, configs.Log{Name: featureLog, Topics: []geo.Topic{"shop.>"}, Later: time.Hour})
}

// groupCommands create the groups of the feature workload.
var groupCommands = map[string]string{
	retryGroup:   "group create " + retryGroup + " --topic shop.job.> --ack-wait 3s --max-deliver 3",
	orderedGroup: "group create " + orderedGroup + " --topic shop.step.> --ack-wait 3s --ordered",
}

// startFeatures creates the groups and the bucket, and starts the feature workload.
func (l *faultLab) startFeatures() {
	awaitJoined(l.t, l.regions, l.names()...)
	l.bucketHome = l.anyBucketHome()
	l.ensure(groupCommands[retryGroup])
	l.ensure(groupCommands[orderedGroup])
	l.createBucket()
	l.features = startFeatureWorkload(l.t, l.regions.All(), l.result.Seed)
	l.sleep(3 * time.Second) // so that the first fault meets messages in every state
}

// anyBucketHome returns a region that is not a master with a slave, which cannot be a bucket's home.
func (l *faultLab) anyBucketHome() string {
	homes := slices.DeleteFunc(l.names(), l.hasSlave)
	return homes[l.rng.IntN(len(homes))]
}

func (l *faultLab) hasSlave(region string) bool { return len(l.regions.Nodes(region)) == 2 }

func (l *faultLab) createBucket() {
	l.ensure("bucket create " + featureBucket + " --history 5 --home " + l.bucketHome)
}

// featureRound injects faults and operations together, and returns when the deployment has recovered from them. If they
// leave a majority of regions healthy, they last until the work of the affected region has resumed.
func (l *faultLab) featureRound(m mix) {
	faults := l.drawFeatureFaults(m)
	var names []string
	pauses, total := make([]time.Duration, len(faults)), time.Duration(0)
	for i, f := range faults {
		names = append(names, fmt.Sprintf("%s (%s)", f.name, f.target))
		pauses[i] = l.between(0, 1500*time.Millisecond)
		total += pauses[i]
		optional(f.prepare)
	}
	description := strings.Join(names, ", ")
	duration, delay := l.between(m.minDuration, m.maxDuration), total+l.between(time.Second, 6*time.Second)
	region, healthyMajority := affectedRegion(faults, l.anyRegion())

	var pending *pendingWork
	if healthyMajority {
		var err error
		pending, err = l.features.createPendingWork(region, delay)
		l.recordError(err)
	}
	for i, f := range faults {
		l.sleep(pauses[i])
		l.logf("begin %s", names[i])
		f.begin()
		l.result.Faults[f.name]++
	}
	began := time.Now()
	if pending != nil {
		l.features.probeWork(pending, description, region != l.bucketHome)
	}
	l.sleep(time.Until(began.Add(duration)))

	l.logf("end %s", description)
	l.rng.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	for _, f := range faults {
		optional(f.end)
	}
	for _, f := range faults {
		optional(f.undo)
	}
	l.awaitFailback()
	for _, link := range l.pausedLinks { // a region that was removed has refused the first attempt
		l.ensure("link resume "+link, exitRefused)
	}
	l.pausedLinks = nil
	for _, f := range faults {
		optional(f.cleanup)
	}
	for _, s := range l.regions.sites {
		s.awaitReady(l.t)
	}
	l.recover()
	l.logf("recovered")
}

func optional(step func()) {
	if step != nil {
		step()
	}
}

func (l *faultLab) logf(format string, args ...any) {
	l.t.Helper()
	l.t.Logf("%s %s", timeOfDay(time.Now()), fmt.Sprintf(format, args...))
}

// drawFeatureFaults returns up to m.maxFaults faults with different targets: typically one outage and some operations.
func (l *faultLab) drawFeatureFaults(m mix) (faults []fault) {
	outages := l.outages()
	taken := map[string]bool{}
	for n := range 2 + l.rng.IntN(m.maxFaults-1) {
		draw := operations
		if n == 0 && l.rng.IntN(6) > 0 || l.rng.IntN(4) == 0 {
			draw = outages
		}
		f := draw[l.rng.IntN(len(draw))](l)
		if f.alone && n == 0 {
			return []fault{f}
		}
		if !f.alone && !taken[f.target] {
			taken[f.target], faults = true, append(faults, f)
		}
	}
	l.rng.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	return faults
}

// affectedRegion returns the only region that the faults affect, or fallback if there is none. It reports false if they
// affect several regions, or stop work on purpose.
func affectedRegion(faults []fault, fallback string) (string, bool) {
	var regions []string
	for _, f := range faults {
		if f.stopsWork {
			return "", false
		}
		regions = append(regions, f.affects...)
	}
	slices.Sort(regions)
	regions = slices.Compact(regions)
	return append(regions, fallback)[0], len(regions) <= 1
}

// startCommand runs a geomq command in the background. awaitFailback waits for it.
func (l *faultLab) startCommand(line string) *testkit.Process {
	p := testkit.Start(l.t, l.arguments(line)...)
	l.commands = append(l.commands, p)
	return p
}

func (l *faultLab) arguments(line string) []string {
	return append(strings.Fields(line), "--yes", "--admin", l.regions.admins())
}

// exitRefused is the exit code of an operation that geomq has refused.
const exitRefused = 5

// ensure repeats a command until it succeeds, or exits with one of the other codes.
func (l *faultLab) ensure(line string, otherCodes ...int) {
	l.t.Helper()
	testkit.Await(l.t, failbackTimeout, func(context.Context) error {
		out, code := testkit.Run(l.t, l.arguments(line)...)
		if code == 0 {
			return nil
		}
		err := fmt.Errorf("geomq %s exited with code %d:\n%s", line, code, out)
		if slices.Contains(otherCodes, code) {
			l.logf("%v", err)
			return nil
		}
		return err
	})
}

// checkErasure purges the disposable messages, and searches all files for them. It follows the other checks, because it accepts their losses.
func (l *faultLab) checkErasure() {
	l.ensure("log accept-loss")
	l.ensure("log purge " + featureLog + " --subject " + disposableSubjects + " --accept-loss delayed-messages --wait")
	erasure := Erasure{Files: map[string][]string{}}
	for _, s := range l.regions.sites {
		erasure.Files[s.region] = append(erasure.Files[s.region], testkit.FilesWith(l.t, s.data, disposableBody)...)
	}
	l.recordError(erasure.Check())
}

// checkFeatures stops the feature workload, and waits until its history satisfies the invariants.
func (l *faultLab) checkFeatures() {
	w := l.features
	for _, c := range w.clients {
		w.probeBucket(c, "no fault")
		w.probeRegionAccepts(c)
	}
	w.finish()
	l.awaitRepublished()
	var violated error
	err := testkit.Eventually(l.t, resumeTimeout, func(ctx context.Context) error {
		if err := errors.Join(w.readFinalBucket(ctx), l.readLossReports(ctx), l.checkGroupsExist(ctx)); err != nil {
			return err
		}
		w.locked(func() { violated = w.history.check() })
		return violated
	})
	if err != nil && !errors.Is(err, violated) {
		l.recordError(errors.Unwrap(err))
	}
	w.locked(func() {
		l.recordError(w.history.check())
		l.result.Outcomes = w.history.outcomes()
		for _, p := range w.history.probes {
			l.result.Resume = max(l.result.Resume, p.end.Sub(p.start).Seconds())
		}
	})
}

// awaitRepublished waits until no ledger has an open orphan that needs no operator.
func (l *faultLab) awaitRepublished() {
	l.recordError(testkit.Eventually(l.t, republishTimeout, func(context.Context) error {
		for _, s := range l.regions.sites {
			records, err := l.regions.ledger(l.t, s.Name)
			if err = errors.Join(err, checkRepublished(records)); err != nil {
				return err
			}
		}
		return nil
	}))
}

// readLossReports records which losses geomq has reported, in events and in ledgers.
func (l *faultLab) readLossReports(ctx context.Context) error {
	var events []api.Event
	ledger := map[string]bool{}
	for _, s := range l.regions.sites {
		node, err := apiclient.NewClient(s.Admin)
		if err != nil {
			return err
		}
		defer node.Close()
		page, err := node.Events(ctx, api.EventQuery{Kinds: []string{"log.epoch", "ledger.added"}, Limit: 1000})
		if err != nil {
			return fmt.Errorf("read the events at %s: %w", s.Name, err)
		}
		events = append(events, page.Events...)
		records, err := l.regions.ledger(l.t, s.Name)
		if err != nil {
			return fmt.Errorf("read the ledger at %s: %w", s.Name, err)
		}
		for _, r := range records {
			ledger[r.Key] = true
		}
	}
	h := &l.features.history
	l.features.locked(func() {
		h.ledger = ledger
		for i, loss := range h.losses {
			h.losses[i].reported = slices.ContainsFunc(events, func(e api.Event) bool {
				return string(e.Region) == loss.region && e.Time.After(loss.from)
			})
		}
	})
	return nil
}

// checkGroupsExist verifies that every region has the workload's groups, and no group that was deleted.
func (l *faultLab) checkGroupsExist(ctx context.Context) error {
	for _, region := range l.regions.All() {
		node, err := apiclient.NewClient(region.Admin)
		if err != nil {
			return err
		}
		defer node.Close()
		groups, err := node.Groups(ctx)
		if err != nil {
			return fmt.Errorf("list the groups in %s: %w", region.Name, err)
		}
		var names []string
		for _, g := range groups {
			names = append(names, g.Name)
		}
		slices.Sort(names)
		if want := []string{retryGroup, orderedGroup, plainGroup}; !slices.Equal(names, want) {
			return fmt.Errorf("I14: %s has the groups %v instead of %v", region.Name, names, want)
		}
	}
	return nil
}
