//go:build slow

package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"geomq/internal/testkit"
)

const (
	// publishResumeTimeout is how long a NATS producer may wait during a fault. Its gateway moves it within 15 s, and the
	// publish that is in flight then times out after 5 s.
	publishResumeTimeout = 20 * time.Second
	// rocketMQResumeTimeout is I15 for RocketMQ clients, which refresh their routes only every 30 s.
	rocketMQResumeTimeout = resumeTimeout + 30*time.Second
	// minFaultDuration is longer than it takes to declare a region down.
	minFaultDuration = 15 * time.Second

	drillSubject = "orders.drill"
)

// initMix injects one fault at a time into the deployment that `geomq init` generates. During each fault, every
// application must publish and process new messages. At the end, each must have processed all that were acknowledged.
var initMix = mix{name: "init", custom: func(t *testing.T, r *result) {
	var options generatedOptions
	if runtime.NumCPU() < 4 { // with a third region, eight queues keep two cores busy and time publishes out
		options.edit = withTwoQueues
	}
	runInitLab(t, r, options, func(l *initLab) {
		l.round(l.changeMembership())
		l.injectRandom(initFaults)
	})
}}

// initFaults are the faults of the init mix.
var initFaults = []func(*initLab) fault{
	func(l *initLab) fault { return l.kill("region", l.nodes("east")) },
	func(l *initLab) fault { return l.kill("region", l.nodes("west")) },
	func(l *initLab) fault { return l.kill("broker", l.anyBroker()) },
	func(l *initLab) fault { return l.kill("witness", l.nodes("office")) },
	func(l *initLab) fault { return l.pause("region", l.nodes(l.anyRegion())) },
	func(l *initLab) fault { return l.pause("broker", l.anyBroker()) },
	func(l *initLab) fault { return l.hangDisks("region", l.nodes("east")) },
	func(l *initLab) fault { return l.hangDisks("region", l.nodes("west")) },
	func(l *initLab) fault { return l.hangDisks("broker", l.anyBroker()) },
	func(l *initLab) fault { return l.restartGateway(l.anyRegion()) },
	func(l *initLab) fault { return l.drain(l.anyRegion()) },
	func(l *initLab) fault { return l.drill(l.anyRegion()) },
}

// initLab is a generated deployment with its applications.
type initLab struct {
	*generated
	rng      *rand.Rand
	result   *result
	natsApps []*natsApp
	apps     []labApp
}

// runInitLab starts the deployment and its applications, calls inject, and checks the applications.
func runInitLab(t *testing.T, r *result, options generatedOptions, inject func(*initLab)) {
	l := &initLab{generated: startGenerated(t, options), rng: rand.New(rand.NewPCG(r.Seed, 0)), result: r}
	var producers sync.WaitGroup
	producing, stopProducers := context.WithCancel(t.Context())
	defer producers.Wait()
	defer stopProducers()
	l.natsApps = l.startNATSApps(producing, &producers)
	for _, app := range l.natsApps {
		l.apps = append(l.apps, app)
	}
	for _, app := range l.startRocketMQApps() {
		l.apps = append(l.apps, app)
	}
	l.awaitProgress("the start")

	checkOutages := l.watchOutages()
	inject(l)
	l.awaitProgress("the end")
	checkOutages()
	l.check()
}

// injectRandom injects random faults for at least the run's duration. A seed begins with the fault of its number, so that
// consecutive seeds cover all.
func (l *initLab) injectRandom(faults []func(*initLab) fault) {
	end := time.Now().Add(time.Duration(l.result.Seconds * float64(time.Second)))
	next := int(l.result.Seed % uint64(len(faults)))
	for time.Now().Before(end) && !l.t.Failed() {
		l.round(faults[next](l))
		next = l.rng.IntN(len(faults))
	}
}

func (l *initLab) fail(format string, args ...any) {
	l.t.Helper()
	l.t.Errorf(format, args...)
	l.result.Failures = append(l.result.Failures, fmt.Sprintf(format, args...))
}

// round keeps a fault in effect until all applications work again, ends it, and waits for the deployment to recover.
func (l *initLab) round(f fault) {
	if l.t.Failed() {
		return
	}
	what := fmt.Sprintf("%s (%s)", f.name, f.target)
	l.t.Logf("%s begin %s", timeOfDay(time.Now()), what)
	l.longestWait()
	f.begin()
	l.result.Faults[f.name]++
	resumed := l.awaitProgress(what)
	if f.end != nil {
		// Gateways move clients before a region is declared down, so the applications must also survive that decision.
		time.Sleep(minFaultDuration - resumed)
		resumed = max(resumed, l.awaitProgress(what))
	}
	l.result.Resume = max(l.result.Resume, resumed.Seconds())
	wait := l.longestWait()
	if wait > publishResumeTimeout {
		l.fail("a producer did not resume within the timeout of %s during %s, but after %s", publishResumeTimeout, what, wait)
	}
	l.t.Logf("%s end %s: NATS producers waited up to %.1f s, and processing resumed within %.1f s", timeOfDay(time.Now()), what, wait.Seconds(), resumed.Seconds())

	ended := time.Now()
	optional(f.end)
	l.awaitHealthy()
	l.result.recovered(time.Since(ended))
}

// longestWait returns the longest wait of a NATS producer since the previous call.
func (l *initLab) longestWait() (longest time.Duration) {
	for _, app := range l.natsApps {
		longest = max(longest, app.takeLongestWait())
	}
	return longest
}

// awaitProgress waits until a new message of each application has been processed, and returns how long that took.
func (l *initLab) awaitProgress(what string) time.Duration {
	began := time.Now()
	inFlight := map[labApp]int{} // this number may have been stored before now
	for _, app := range l.apps {
		inFlight[app] = app.acknowledged() + 1
	}
	for _, app := range l.apps {
		timeout := resumeTimeout
		if _, ok := app.(*rocketMQApp); ok {
			timeout = rocketMQResumeTimeout
		}
		err := testkit.Eventually(l.t, timeout-time.Since(began), func(context.Context) error {
			for n := range app.deliveries() {
				if n > inFlight[app] {
					return nil
				}
			}
			return fmt.Errorf("no message after %d was processed, and %d were acknowledged", inFlight[app], app.acknowledged())
		})
		if err != nil {
			status, _ := l.run("status")
			groups, _ := l.run("group", "ls")
			l.fail("I15: %s did not resume after %s: %v\n%s\n%s", app, what, err, status, groups)
			break
		}
	}
	return time.Since(began)
}

// check verifies that all acknowledged messages were processed, that teams and gateways kept their clients, and that
// the logs are equal.
func (l *initLab) check() {
	acknowledged := map[labApp]int{}
	for _, app := range l.apps {
		acknowledged[app] = app.acknowledged()
	}
	for _, app := range l.apps {
		err := testkit.Eventually(l.t, rocketMQResumeTimeout, func(context.Context) error {
			deliveries := app.deliveries()
			var missing []int
			for n := 1; n <= acknowledged[app]; n++ {
				if deliveries[n] == 0 {
					missing = append(missing, n)
				}
			}
			if len(missing) > 0 {
				return fmt.Errorf("%d acknowledged messages were not processed, starting with %v", len(missing), missing[:min(len(missing), 10)])
			}
			return nil
		})
		if err != nil {
			l.fail("I14: %s: %v", app, err)
		}
		l.result.Operations += acknowledged[app]
		for _, count := range app.deliveries() {
			l.result.Worked++
			l.result.Twice += min(count-1, 1)
		}
	}
	for _, app := range l.natsApps {
		app.mu.Lock()
		for _, violation := range app.violations {
			l.fail("%s", violation)
		}
		app.mu.Unlock()
	}
	if err := testkit.Eventually(l.t, convergeTimeout, func(context.Context) error { return l.try("verify") }); err != nil {
		l.fail("I9: %v", err)
	}
}

func (l *initLab) anyRegion() string { return []string{"east", "west"}[l.rng.IntN(2)] }

func (l *initLab) anyBroker() []*daemon {
	brokers := l.nodes("east")
	return []*daemon{brokers[l.rng.IntN(len(brokers))]}
}

// onEach returns a fault that calls begin, and later end, for each of the servers.
func onEach(name string, servers []*daemon, begin, end func(*daemon)) fault {
	each := func(do func(*daemon)) func() {
		return func() {
			for _, s := range servers {
				do(s)
			}
		}
	}
	target := servers[0].name
	if len(servers) > 1 {
		target = servers[0].region
	}
	return fault{name: name, target: target, begin: each(begin), end: each(end)}
}

func (l *initLab) kill(what string, servers []*daemon) fault {
	return onEach("kill a "+what, servers, func(s *daemon) { s.process.Kill() }, l.start)
}

func (l *initLab) pause(what string, servers []*daemon) fault {
	return onEach("pause a "+what, servers, func(s *daemon) { s.process.Pause() }, func(s *daemon) { s.process.Resume() })
}

func (l *initLab) hangDisks(what string, servers []*daemon) fault {
	if servers[0].volume == nil {
		l.t.Skip("only root on Linux may mount a loop device")
	}
	return onEach("hang the disks of a "+what, servers, func(s *daemon) { s.volume.Freeze(l.t) }, func(s *daemon) { s.volume.Thaw(l.t) })
}

func (l *initLab) restartGateway(region string) fault {
	gateway := l.gateway(region)
	return fault{name: "restart a gateway", target: region, begin: func() {
		gateway.process.Kill()
		l.start(gateway)
	}}
}

func (l *initLab) drain(region string) fault {
	return fault{name: "drain a region", target: region, begin: func() { l.mustRun("region", "drain", region, "--yes") }}
}

// drillReport is the part of the output of `geomq drill --json` that the tests check.
type drillReport struct {
	Passed bool
	Paths  []struct {
		Client, Gateway, Target, Problem string
		RTO                              float64 `json:"rto_seconds"`
	}
}

// runDrill runs a drill, and returns its report unless it was refused.
func (g *generated) runDrill(region string, flags ...string) (report drillReport, output string, code int) {
	output, code = g.run(slices.Concat([]string{"drill", region, "--subject", drillSubject, "--hold", "1s", "--yes", "--json"}, flags)...)
	_ = json.Unmarshal([]byte(output), &report) // a refusal is not JSON
	return report, output, code
}

// drill returns a drill that must pass, and must report the outage that the applications see.
func (l *initLab) drill(region string) fault {
	// A reconnect takes 2 to 3 s. Whether a publish is in flight and times out after 5 s differs between clients.
	const tolerance = 5 * time.Second
	return fault{name: "drill", target: region, begin: func() {
		report, output, code := l.runDrill(region)
		if code != 0 || !report.Passed {
			l.fail("the drill exited with code %d:\n%s", code, output)
			return
		}
		var reported time.Duration
		for _, path := range report.Paths {
			if path.Client == "nats.go producer" {
				reported = max(reported, time.Duration(path.RTO*float64(time.Second)))
			}
		}
		seen := l.longestWait()
		l.t.Logf("the drill reported %.1f s, and the applications saw %.1f s", reported.Seconds(), seen.Seconds())
		if (seen - reported).Abs() > tolerance {
			l.fail("the drill reported %s for producers at gateways, but they waited %s, which differs by more than one publish timeout:\n%s", reported, seen, output)
		}
	}}
}
