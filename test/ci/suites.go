package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/internal/testkit/parallel"
)

// slowShards is the number of suites that the tests with the build tag "slow" are divided into.
const slowShards = 8

// sampledPackages call parallel.Sample, so go test ./... runs only some of their deployments.
var sampledPackages = []string{"broker", "internal/node", "internal/tool/backup", "test/chaos", "test/docs"}

// A suite is a set of tests and the way to run them.
type suite struct {
	name string
	// gate reports whether .ci/run runs the suite for every commit. .ci/full runs all suites.
	gate  bool
	tests []test

	// dir is the module's directory, and packages are the arguments of go test in it.
	dir      string
	packages []string
	// workers, if not zero, runs each test in its own process instead, this many at a time.
	workers int

	build   []string // flags for the go command
	args    []string // flags for the test binary
	fuzz    bool     // run fuzz targets on generated inputs, not only on their corpus
	timeout time.Duration

	// skips are the beginnings of the reasons for which a test may be skipped. Any other skip,
	// such as for a missing tool or for lack of root, is a failure.
	skips []string
}

// optionalTests may be skipped in every suite, each for a reason that CI cannot control. No guarantee may depend on them.
var optionalTests = map[string]string{
	"TestRealEventsAreSmallOnTheWire":    "GEOMQ_EVENTS is not set", // real events are not part of the repository
	"TestRealEventsAreSmallInLiveStream": "GEOMQ_EVENTS is not set",
	"TestSlowCampaign":                   "GEOMQ_CAMPAIGN is not set", // it takes hours, and repeats the lab with more seeds
	"TestDevAvoidsBusyDefaultPort":       "another process released port 4222",
}

// A testSet is the inventory from which suites select their tests.
type testSet []test

// where returns the tests that match.
func (all testSet) where(match func(test) bool) []test {
	return slices.DeleteFunc(slices.Clone(all), func(t test) bool { return !match(t) })
}

// tagged returns the tests whose files have exactly these tags, given in alphabetical order.
func (all testSet) tagged(tags string) []test {
	return all.where(func(t test) bool { return t.module == "." && t.tags == tags && !t.isBenchmark() })
}

// packages completes a suite that runs go test on each package of its module that has a matching test.
func (all testSet) packages(s suite, match func(test) bool) *suite {
	s.tests = all.where(func(t test) bool { return t.module == s.dir && t.tags == "" && !t.isBenchmark() && match(t) })
	for _, t := range s.tests {
		if pkg := modulePath + "/" + t.Dir; !slices.Contains(s.packages, pkg) {
			s.packages = append(s.packages, pkg)
		}
	}
	return &s
}

// module completes a suite that runs go test ./... in its module.
func (all testSet) module(s suite) *suite {
	whole := all.packages(s, func(test) bool { return true })
	whole.packages = []string{"./..."}
	return whole
}

// isolated completes a suite that runs each test in its own process.
func isolated(s suite, tests []test) *suite {
	s.dir = cmp.Or(s.dir, ".")
	s.tests = tests
	return &s
}

// concurrentCore selects the packages that the gate runs with the race detector: those whose goroutines share the state of
// links, clients and groups. The full tier has the others.
func concurrentCore(t test) bool {
	return t.in("mirror", "geo/gateway", "geo/gossip", "broker/consume", "broker/server/wire", "internal/sys", "internal/node/service/logs",
		"internal/node/availability", "internal/node/replication", "internal/node/messaging/groups") || t.Dir == "client"
}

// race completes a suite that runs the race detector with -short, which selects a sample of deployments. Instrumented brokers
// are so slow that they miss deadlines at the usual parallelism.
func (all testSet) race(name string, match func(test) bool) *suite {
	return all.packages(suite{
		name: name, dir: ".", build: []string{"-race"}, skips: []string{"-short: "},
		args: []string{"-test.short", "-test.parallel=5"},
	}, match)
}

// gateSuites returns the suites that .ci/run runs for every commit, in that order.
func gateSuites(all testSet) []*suite {
	list := []*suite{
		all.module(suite{name: "unit", dir: ".", skips: []string{parallel.NotInSample}}),
		isolated(suite{name: "stores", workers: 2, build: []string{"-tags=slow,stores"}, timeout: 30 * time.Minute}, all.tagged("slow,stores")),
		isolated(suite{name: "upgrade", workers: 2, build: []string{"-tags=slow,upgrade"}}, all.tagged("slow,upgrade")),
		isolated(suite{name: "mix", workers: 1, build: []string{"-tags=slow,mix"}}, all.tagged("mix,slow")),
		all.packages(suite{name: "simulate-links", dir: ".", args: []string{"-chaos.runs=200"}},
			func(t test) bool { return t.Dir == "mirror" }),
		all.packages(suite{name: "simulate-votes", dir: ".", args: []string{"-rapid.checks=200"}},
			func(t test) bool { return t.Dir == "geo/states" || t.Dir == "geo/vote" }),
		all.race("race-cores", concurrentCore),
	}
	for _, s := range list {
		s.gate = true
	}
	return list
}

// slowSuites divides the tests with the build tag "slow" into shards.
func slowSuites(all testSet) []*suite {
	var list []*suite
	slow := all.tagged("slow")
	for shard := range slowShards {
		// Neighbours in the source tend to take similar times, so dealing them out balances the shards.
		var tests []test
		for i := shard; i < len(slow); i += slowShards {
			tests = append(tests, slow[i])
		}
		list = append(list, isolated(suite{name: fmt.Sprint("slow-", shard+1), workers: 2, build: []string{"-tags=slow"}, args: []string{"-test.parallel=2"}}, tests))
	}
	return list
}

// fullSuites returns the other suites of .ci/full.
func fullSuites(all testSet) []*suite {
	// The tests under test exercise child processes, which have no race detector.
	race := all.race("race", func(t test) bool { return !t.in("test", "internal/testkit") })
	race.build = append(race.build, "-tags=deployment")
	return []*suite{
		all.packages(suite{name: "deployment", dir: ".", build: []string{"-tags=deployment"}},
			func(t test) bool { return slices.Contains(sampledPackages, t.Dir) }),
		race,
		isolated(suite{name: "lab", workers: 1, build: []string{"-tags=slow,lab"}}, all.tagged("lab,slow")),
		all.module(suite{name: "examples", dir: "examples/tracing"}),
		all.module(suite{name: "rocketmq", dir: "test/rocketmq"}),
		isolated(suite{name: "java", dir: "test/rocketmq", workers: 1, build: []string{"-tags=java"}},
			all.where(func(t test) bool { return t.module == "test/rocketmq" && t.tags == "java" })),
		all.packages(suite{name: "simulate-files", dir: ".", args: []string{"-rapid.checks=300"}},
			func(t test) bool { return t.Dir == "broker/store/commitlog" || t.Dir == "geo/chunk" }),
		all.packages(suite{name: "simulate-shards", dir: ".", args: []string{"-schedules=300"}},
			func(t test) bool { return t.Dir == "broker/store/simulation" }),
		isolated(suite{name: "load", workers: 1, build: []string{"-tags=slow,load"}, timeout: 30 * time.Minute}, all.tagged("load,slow")),
		isolated(suite{name: "features", workers: 1, build: []string{"-tags=slow,features"}, timeout: 30 * time.Minute},
			all.tagged("features,slow")),
		isolated(suite{name: "damage", workers: 1, build: []string{"-tags=slow,damage"}, timeout: 30 * time.Minute}, all.tagged("damage,slow")),
		isolated(suite{name: "volumes", workers: 1, build: []string{"-tags=slow,volumes"}, timeout: 30 * time.Minute},
			all.tagged("slow,volumes")),
		isolated(suite{name: "memory", workers: 1, build: []string{"-tags=slow,memory"}, timeout: 45 * time.Minute}, all.tagged("memory,slow")),
		isolated(suite{name: "wan", workers: 2, build: []string{"-tags=slow,wan"}, timeout: 30 * time.Minute}, all.tagged("slow,wan")),
		isolated(suite{name: "planned", workers: 1, build: []string{"-tags=slow,planned"}, timeout: 45 * time.Minute}, all.tagged("planned,slow")),
		// Some tests run twenty subtests at once on one deployment, whose instrumented brokers then miss deadlines.
		isolated(suite{name: "race-node", workers: 3, build: []string{"-race"}, args: []string{"-test.parallel=5"}},
			all.where(func(t test) bool {
				return t.in("internal", "broker/access", "broker/cluster", "broker/consume", "broker/log", "broker/server") && t.tags == "" && !t.isBenchmark()
			})),
		all.module(suite{name: "portable", dir: ".", skips: []string{"loopback has only 127.0.0.1"}, build: []string{"-tags=deployment"}}),
		all.module(suite{name: "natsgo", dir: "test/natsgo", timeout: 50 * time.Minute}),
		// Watermill's conformance suite skips the tests that do not apply to a package's features.
		all.module(suite{name: "frameworks", dir: "test/frameworks", timeout: 30 * time.Minute,
			skips: []string{"no RestartServiceCommand provided", "ExactlyOnceDelivery test is not supported yet"}}),
		isolated(suite{name: "rocketmq-slow", dir: "test/rocketmq", workers: 1, build: []string{"-tags=slow"}},
			all.where(func(t test) bool { return t.module == "test/rocketmq" && (t.tags == "slow" || t.isBenchmark()) })),
		isolated(suite{name: "java-slow", dir: "test/rocketmq", workers: 1, build: []string{"-tags=slow,java"}},
			all.where(func(t test) bool { return t.module == "test/rocketmq" && t.tags == "java,slow" })),
		isolated(suite{name: "peers", dir: "test/peers", workers: 1, build: []string{"-tags=slow,java"}},
			all.where(func(t test) bool { return t.module == "test/peers" && (t.tags == "" || t.tags == "java,slow") })),
		isolated(suite{name: "mutations", workers: 2, build: []string{"-tags=slow,mutation"}, timeout: 30 * time.Minute}, all.tagged("mutation,slow")),
		// Instrumenting only geomq and its YAML decoder avoids rebuilding nats-server and the standard library.
		isolated(suite{name: "fuzz", workers: 2, fuzz: true, build: []string{"-tags=slow", "-gcflags=geomq/...=-d=libfuzzer", "-gcflags=go.yaml.in/...=-d=libfuzzer"}},
			all.where(func(t test) bool { return t.module == "." && (t.tags == "" || t.tags == "slow") && t.isFuzz() })),
		isolated(suite{name: "integration", workers: 2, build: []string{"-tags=slow,integration"}}, all.tagged("integration,slow")),
		isolated(suite{name: "packaging", workers: 2, build: []string{"-tags=slow,packaging"}}, all.tagged("packaging,slow")),
		isolated(suite{name: "containers", workers: 1, build: []string{"-tags=slow,containers"}, timeout: 35 * time.Minute},
			all.tagged("containers,slow")),
		isolated(suite{name: "helm", workers: 2, build: []string{"-modfile=deploy/lint/lint.mod", "-tags=slow,lint"}}, all.tagged("lint,slow")),
		isolated(suite{name: "benchmarks", workers: 1, build: []string{"-tags=slow"}},
			all.where(func(t test) bool { return t.module == "." && (t.tags == "" || t.tags == "slow") && t.isBenchmark() })),
	}
}

// suites divides the inventory into suites. It fails if a test belongs to none.
func suites(all []test) ([]*suite, error) {
	list := slices.Concat(gateSuites(all), slowSuites(all), fullSuites(all))
	var orphans []string
	for _, t := range all {
		if !slices.ContainsFunc(list, func(s *suite) bool { return slices.Contains(s.tests, t) }) {
			orphans = append(orphans, fmt.Sprintf("%s (module %q, build tags %q)", t, t.module, t.tags))
		}
	}
	if len(orphans) > 0 {
		return nil, fmt.Errorf("no suite runs these tests; change their build tags, or add a suite to test/ci/suites.go:\n%s", strings.Join(orphans, "\n"))
	}
	return list, nil
}

// allowsSkip reports whether a test of the suite may be skipped for this reason.
func (s *suite) allowsSkip(t test, reason string) bool {
	if allowed, ok := optionalTests[t.Name]; ok && strings.HasPrefix(reason, allowed) {
		return true
	}
	return slices.ContainsFunc(s.skips, func(allowed string) bool { return strings.HasPrefix(reason, allowed) })
}
