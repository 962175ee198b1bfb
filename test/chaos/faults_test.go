package chaos

import (
	"testing"
	"time"

	"geomq/configs"
)

// mix is a set of faults from which a lab draws.
type mix struct {
	name string
	draw []func(*faultLab) fault
	// maxFaults limits the faults of one round. minDuration and maxDuration bound how long they overlap.
	maxFaults                int
	minDuration, maxDuration time.Duration
	network                  func(*faultLab)
	// disks is set if the mix includes disk faults.
	disks bool
	// group adds a consumer group and operator commands.
	group bool
	// features adds the feature workload, and draws faults and operations for it instead of from draw.
	features  bool
	configure func(*configs.Config)
	// padding is added to each message, so that chunks fill quickly.
	padding int
	// brokers is Options.Brokers. Faults target one broker instead of a region.
	brokers map[string]int
	// proxyAll is Options.ProxyAll.
	proxyAll bool
	// custom, if set, runs the mix on a deployment of its own. Of the other fields, only name is used.
	custom func(*testing.T, *result)
}

// fault is a failure that is injected into a target and later repaired.
type fault struct {
	name, target string
	begin, end   func()
	// alone marks a fault that must not overlap with others, because two could destroy all copies. All replicas must
	// catch up before the next fault.
	alone bool

	// Only the feature mix uses the fields below. Its steps run in this order, and all but begin may be nil: prepare,
	// begin, end, undo (every node runs again), cleanup (every region has failed back).
	prepare, undo, cleanup func()
	// affects lists the regions that do not count as healthy during the fault.
	affects []string
	// stopsWork is set for an operation that is meant to stop a feature, such as retiring its log.
	stopsWork bool
}

// mixes are the fault mixes of TestSlowLab and TestSlowCampaign. TestLab runs the last one.
var mixes = []mix{
	{name: "kill -9 and restart", maxFaults: 3, minDuration: 50 * time.Millisecond, maxDuration: 2 * time.Second, network: healthyNetwork,
		draw: []func(*faultLab) fault{kill, kill, killTwice}},
	{name: "cuts", maxFaults: 2, minDuration: 200 * time.Millisecond, maxDuration: 5 * time.Second, network: healthyNetwork,
		draw: []func(*faultLab) fault{cut(CutReset), cut(CutBlackHole), cut(CutOneWay), cut(CutHalfOpen)}},
	{name: "stop and continue", maxFaults: 1, minDuration: 200 * time.Millisecond, maxDuration: 8 * time.Second, network: healthyNetwork,
		draw: []func(*faultLab) fault{stop}},
	{name: "bad weather", maxFaults: 3, minDuration: 100 * time.Millisecond, maxDuration: 4 * time.Second, network: degradedNetwork,
		draw: []func(*faultLab) fault{throttle, lag, kill, killTwice, stop, cut(CutReset), cut(CutBlackHole), cut(CutOneWay), cut(CutHalfOpen)}},
	{name: "power cuts and disk images", maxFaults: 2, minDuration: 100 * time.Millisecond, maxDuration: 3 * time.Second, network: healthyNetwork, disks: true,
		draw: []func(*faultLab) fault{powerCut, powerCut, powerCut, powerCutEverywhere, oldImage, wipe}},
	{name: "unsynced logs lose power", maxFaults: 2, minDuration: 100 * time.Millisecond, maxDuration: 3 * time.Second, network: healthyNetwork, disks: true,
		configure: flushAsync, draw: []func(*faultLab) fault{powerCut, powerCut, powerCutEverywhere}},
	{name: "lost regions and orders", maxFaults: 3, minDuration: time.Second, maxDuration: 10 * time.Second, network: healthyNetwork, group: true, configure: fastFailback,
		draw: []func(*faultLab) fault{
			loss("kill", onAllNodes((*Regions).Kill), onAllNodes((*Regions).Launch)), loss("stop", onAllNodes((*Regions).Stop), onAllNodes((*Regions).Continue)),
			loss("isolate", (*Regions).isolate, (*Regions).rejoin),
			command("region drain REGION"), command("region drain REGION"), command("failover --from REGION"), command("failback REGION"),
			command("region rebuild REGION"), command("region rebuild REGION --set-aside"), command("region remove REGION"), command("region remove REGION"), command("region add REGION"),
			command("region drain REGION --dry-run"), command("failover --from REGION --dry-run"), command("group reset BILLING --to beginning --dry-run"),
		}},
	{name: "regions of several brokers", maxFaults: 2, minDuration: 100 * time.Millisecond, maxDuration: 8 * time.Second, network: healthyNetwork,
		brokers: map[string]int{"us-east": 3, "eu-west": 2}, configure: enableSlaveReads, draw: []func(*faultLab) fault{kill, kill, killTwice, stop}},
	{name: "corrupt chunks", maxFaults: 1, minDuration: 100 * time.Millisecond, maxDuration: time.Second, network: healthyNetwork, padding: 4 << 10,
		draw: []func(*faultLab) fault{corruptChunk}},
	{name: "everything at once", maxFaults: 3, minDuration: 100 * time.Millisecond, maxDuration: 4 * time.Second, network: degradedNetwork, disks: true,
		draw: []func(*faultLab) fault{kill, killTwice, stop, throttle, lag, cut(CutReset), cut(CutBlackHole), cut(CutOneWay), cut(CutHalfOpen), powerCut, powerCut, powerCutEverywhere, oldImage, wipe}},
}

func healthyNetwork(*faultLab) {}

// enableSlaveReads lets the checker read from slaves.
func enableSlaveReads(c *configs.Config) { c.Logs[0].SlaveReads = true }

// degradedNetwork gives each path a random latency and fragments its traffic.
func degradedNetwork(l *faultLab) {
	for _, p := range l.pairs() {
		l.regions.Delay(l.t, p[0], p[1], l.between(time.Millisecond, 40*time.Millisecond))
		l.regions.Slice(l.t, p[0], p[1], 500+l.rng.IntN(3000))
	}
}

func kill(l *faultLab) fault {
	node := l.anyNode()
	return fault{name: "kill", target: node,
		begin: func() { l.regions.Kill(l.t, node) },
		end:   func() { l.restart(node) }}
}

// killTwice kills a node, and kills it again during startup.
func killTwice(l *faultLab) fault {
	node, after := l.anyNode(), l.between(0, 400*time.Millisecond)
	return fault{name: "kill twice", target: node,
		begin: func() { l.regions.Kill(l.t, node) },
		end: func() {
			l.regions.Launch(l.t, node)
			l.sleep(after)
			l.regions.Kill(l.t, node)
			l.restart(node)
		}}
}

// throttle limits a path to less than the publish rate, so that replicas lag.
func throttle(l *faultLab) fault {
	pairs := l.pairs()
	p, rate := pairs[l.rng.IntN(len(pairs))], 20_000+l.rng.IntN(100_000)
	return fault{name: "squeeze", target: p[0] + " and " + p[1],
		begin: func() { l.regions.Rate(l.t, p[0], p[1], rate) },
		end:   func() { l.regions.Rate(l.t, p[0], p[1], 0) }}
}

// lag temporarily raises the latency of a path, like a route change.
func lag(l *faultLab) fault {
	pairs := l.pairs()
	p, delay := pairs[l.rng.IntN(len(pairs))], l.between(50*time.Millisecond, 400*time.Millisecond)
	return fault{name: "lag", target: p[0] + " and " + p[1],
		begin: func() { l.regions.Delay(l.t, p[0], p[1], delay) },
		end:   func() { l.regions.Delay(l.t, p[0], p[1], time.Millisecond) }}
}

func stop(l *faultLab) fault {
	node := l.anyNode()
	return fault{name: "stop", target: node,
		begin: func() { l.regions.Stop(l.t, node) },
		end:   func() { l.regions.Continue(l.t, node) }}
}

func cut(how Cut) func(*faultLab) fault {
	return func(l *faultLab) fault {
		pairs := l.pairs()
		p := pairs[l.rng.IntN(len(pairs))]
		from, to := 0, 1
		if l.rng.IntN(2) == 0 {
			from, to = to, from
		}
		return fault{name: string(how), target: p[0] + " and " + p[1],
			begin: func() { l.regions.Cut(l.t, p[from], p[to], how) },
			end:   func() { l.regions.Heal(l.t, p[0], p[1]) }}
	}
}

func (l *faultLab) anyRegion() string {
	all := l.regions.All()
	return all[l.rng.IntN(len(all))].Name
}

// anyNode returns a random node. A single-broker node has the name of its region.
func (l *faultLab) anyNode() string {
	return l.regions.sites[l.rng.IntN(len(l.regions.sites))].Name
}
