package chaos

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/testkit"
)

// maxReplicationLag is how long before a fault a write must have been acknowledged to survive the loss of its disk.
const maxReplicationLag = 3 * time.Second

// outages returns the faults that the deployment's shape allows. A fault that is listed twice is drawn twice as often.
func (l *faultLab) outages() []func(*faultLab) fault {
	draw := []func(*faultLab) fault{killRegion, killRegion, freezeRegion, freezeRegion, killBehindPausedLink, wipeRegion, restoreRegion}
	if len(l.pairs()) > 0 {
		draw = append(draw, func(l *faultLab) fault {
			draw := []func(*faultLab) fault{cut(CutReset), cut(CutBlackHole), cut(CutOneWay), cut(CutHalfOpen), lag, throttle}
			f := draw[l.rng.IntN(len(draw))](l)
			f.affects = strings.Split(f.target, " and ")
			return f
		})
	}
	if len(l.regions.sites) == len(l.names()) {
		return append(draw, isolateRegion, isolateRegion, onRegion(killTwice), onRegion(powerCut), losing(oldImage))
	}
	return append(draw, killBroker, killBroker, freezeBroker, freezeBroker, loseQuorum, loseQuorum)
}

// operations are what an operator does meanwhile. geomq may refuse any of them.
var operations = []func(*faultLab) fault{
	regionOperation("region drain"), regionOperation("region remove"), removeRegionAcceptingLoss,
	regionOperation("region rebuild --set-aside"), regionOperation("failover --from"),
	pauseLink, retireLog, repairLog, purgeLog, changeQueueCount, reloadConfig, moveBucket, recreateBucket, recreateGroup, createAndDeleteGroup,
}

// onNodes returns a fault that kills or freezes some brokers of a region.
func (l *faultLab) onNodes(name, region string, nodes []string, freeze bool) fault {
	f := fault{name: name, target: region, affects: []string{region}}
	f.begin = func() {
		for _, node := range nodes {
			if freeze {
				l.regions.Stop(l.t, node)
			} else {
				l.regions.Kill(l.t, node)
			}
		}
	}
	f.end = func() {
		if !freeze {
			l.restart(nodes...)
			return
		}
		for _, node := range nodes {
			l.regions.Continue(l.t, node)
		}
	}
	if l.hasSlave(region) { // a slave that takes over is missing the master's last writes
		return l.withLoss(f, false)
	}
	return f
}

// withLoss records that the fault may destroy what its target has not replicated.
func (l *faultLab) withLoss(f fault, disk bool) fault {
	begin, cleanup := f.begin, f.cleanup
	var from time.Time
	f.begin = func() {
		from = time.Now().Add(-maxReplicationLag)
		begin()
	}
	f.cleanup = func() {
		optional(cleanup)
		h := &l.features.history
		l.features.locked(func() {
			h.losses = append(h.losses, dataLoss{interval: interval{from, time.Now()}, region: f.target, disk: disk})
		})
	}
	return f
}

// onRegion adapts a fault whose target is a region.
func onRegion(draw func(*faultLab) fault) func(*faultLab) fault {
	return func(l *faultLab) fault {
		f := draw(l)
		f.affects = []string{f.target}
		return f
	}
}

// losing adapts a fault that damages the disk of a region. It runs alone, so that the other regions have current copies.
func losing(draw func(*faultLab) fault) func(*faultLab) fault {
	return func(l *faultLab) fault {
		f := onRegion(draw)(l)
		f.alone = true
		return l.withLoss(f, true)
	}
}

// targetRegion prefers regions of several brokers.
func (l *faultLab) targetRegion() string { return l.regions.site(l.t, l.anyNode()).region }

// shuffledNodes returns a region of at least so many brokers, and its brokers in random order.
func (l *faultLab) shuffledNodes(atLeast int) (region string, nodes []string) {
	for len(nodes) < atLeast {
		region = l.targetRegion()
		nodes = l.regions.Nodes(region)
	}
	l.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return region, nodes
}

func killRegion(l *faultLab) fault {
	region, nodes := l.shuffledNodes(1)
	return l.onNodes("kill region", region, nodes, false)
}

func freezeRegion(l *faultLab) fault {
	region, nodes := l.shuffledNodes(1)
	return l.onNodes("freeze region", region, nodes, true)
}

func killBroker(l *faultLab) fault {
	region, nodes := l.shuffledNodes(2)
	return l.onNodes("kill broker", region, nodes[:1], false)
}

func freezeBroker(l *faultLab) fault {
	region, nodes := l.shuffledNodes(2)
	return l.onNodes("freeze broker", region, nodes[:1], true)
}

// loseQuorum kills or freezes two of three brokers. Without such a region it kills a master or a slave.
func loseQuorum(l *faultLab) fault {
	if !slices.ContainsFunc(l.names(), func(region string) bool { return len(l.regions.Nodes(region)) == 3 }) {
		return killBroker(l)
	}
	region, nodes := l.shuffledNodes(3)
	return l.onNodes("lose quorum", region, nodes[:2], l.rng.IntN(3) == 0)
}

func isolateRegion(l *faultLab) fault {
	region := l.anyRegion()
	return fault{name: "isolate", target: region, affects: []string{region},
		begin: func() { l.regions.isolate(l.t, region) },
		end:   func() { l.regions.rejoin(l.t, region) }}
}

// killBehindPausedLink kills a region while another one has a stale copy of its logs.
func killBehindPausedLink(l *faultLab) fault {
	f := killRegion(l)
	link := f.target + ":" + l.otherRegion(f.target)
	f.name = "kill region behind a paused link"
	f.prepare = func() {
		l.ensure("link pause "+link+" --for 2m", exitRefused)
		l.sleep(3 * time.Second)
	}
	f.undo = func() { l.resumeLink(link) }
	return f
}

func (l *faultLab) otherRegion(region string) string {
	others := slices.DeleteFunc(l.names(), func(name string) bool { return name == region })
	return others[l.rng.IntN(len(others))]
}

func (l *faultLab) resumeLink(link string) {
	l.ensure("link resume "+link, exitRefused)
	l.pausedLinks = append(l.pausedLinks, link)
}

func (l *faultLab) wipeNodes(nodes []string) {
	for _, node := range nodes {
		l.regions.Kill(l.t, node)
	}
	for _, node := range nodes {
		l.regions.Wipe(l.t, node)
	}
}

func wipeRegion(l *faultLab) fault {
	region, nodes := l.shuffledNodes(1)
	return l.withLoss(fault{name: "wipe region", target: region, affects: []string{region}, alone: true,
		begin: func() { l.wipeNodes(nodes) },
		end: func() {
			l.load.RecordDiskLoss(region, time.Time{})
			l.restart(nodes...)
		}}, true)
}

// restoreRegion replaces a region's disks with a backup that is some seconds old.
func restoreRegion(l *faultLab) fault {
	region, nodes := l.shuffledNodes(1)
	backup := filepath.Join(l.t.TempDir(), "backup")
	return l.withLoss(fault{name: "restore", target: region, affects: []string{region}, alone: true,
		prepare: func() {
			l.mustSucceed("backup", backup, "--region", region, "--admin", l.regions.admin(region))
			l.sleep(2 * time.Second)
		},
		begin: func() { l.wipeNodes(nodes) },
		end: func() {
			args := []string{"restore", backup, "--rejoin"}
			for _, node := range nodes {
				args = append(args, "-c", l.regions.site(l.t, node).config)
			}
			l.mustSucceed(args...)
			l.load.RecordDiskLoss(region, time.Time{})
			l.restart(nodes...)
		}}, true)
}

func (l *faultLab) mustSucceed(args ...string) {
	l.t.Helper()
	if out, code := testkit.Run(l.t, args...); code != 0 {
		l.t.Fatalf("geomq %s exited with code %d:\n%s", strings.Join(args, " "), code, out)
	}
}

// operation returns a fault that runs a command in the background.
func (l *faultLab) operation(name, target, arguments string) fault {
	return fault{name: name, target: target, begin: func() { l.startCommand(name + " " + arguments) }}
}

// regionOperation takes work away from a region. awaitFailback returns it, with failback or region add.
func regionOperation(name string) func(*faultLab) fault {
	return func(l *faultLab) fault {
		region := l.targetRegion()
		f := l.operation(name, "membership of "+region, region)
		f.affects = []string{region}
		return f
	}
}

// removeRegionAcceptingLoss removes a region that has unfinished work. That work must complete once the region is added again.
func removeRegionAcceptingLoss(l *faultLab) fault {
	f := regionOperation("region remove --accept-loss delayed-messages,transactions,dead-letters,buckets")(l)
	f.stopsWork = true
	return f
}

func pauseLink(l *faultLab) fault {
	from := l.anyRegion()
	to := l.otherRegion(from)
	link := from + ":" + to
	var pause *testkit.Process
	return fault{name: "link pause", target: link, affects: []string{from, to},
		begin: func() { pause = l.startCommand("link pause " + link + " --for 2m") },
		undo: func() {
			pause.Wait(l.t, failbackTimeout)
			l.resumeLink(link)
		}}
}

func retireLog(l *faultLab) fault {
	arguments := featureLog
	if l.rng.IntN(2) == 0 {
		arguments += " --region " + l.anyRegion()
	}
	f := l.operation("log retire", "retirement of "+featureLog, arguments)
	f.stopsWork = true
	f.cleanup = func() { l.ensure("log retire --undo "+arguments, exitRefused) }
	return f
}

func repairLog(l *faultLab) fault {
	origin := l.anyRegion()
	log := []string{featureLog, featureLog + "-LATER", featureLog + "-DLQ"}[l.rng.IntN(3)] + "@" + origin
	return l.operation("log repair", log, log+" --region "+l.otherRegion(origin))
}

func purgeLog(l *faultLab) fault {
	return l.operation("log purge", disposableSubjects, featureLog+" --subject "+disposableSubjects)
}

func changeQueueCount(l *faultLab) fault {
	region := l.anyRegion()
	arguments := fmt.Sprintf("%s %d --key-token 3 --region %s", featureLog, 2+l.rng.IntN(2), region)
	return l.during(l.operation("log queues", "queues of "+region, arguments), &l.features.history.queueChanges)
}

// during appends the period from the beginning of the fault to the end of its cleanup to a list of the history.
func (l *faultLab) during(f fault, periods *[]interval) fault {
	begin, cleanup := f.begin, f.cleanup
	var from time.Time
	f.begin = func() {
		from = time.Now()
		begin()
	}
	f.cleanup = func() {
		optional(cleanup)
		l.features.locked(func() { *periods = append(*periods, interval{from, time.Now()}) })
	}
	return f
}

// reloadConfig changes the retention and the merged view of the log on all nodes.
func reloadConfig(l *faultLab) fault {
	maxAge, view := l.between(2*time.Hour, 9*time.Hour).Round(time.Minute), l.rng.IntN(2) == 0
	return fault{name: "reload", target: "configuration", begin: func() {
		l.regions.reload(l.t, func(c *configs.Config) {
			i := slices.IndexFunc(c.Logs, func(log configs.Log) bool { return log.Name == featureLog })
			c.Logs[i].Retention.MaxAge, c.Logs[i].View = maxAge, view
		})
	}}
}

// reload changes every node's configuration file, and sends SIGHUP to the nodes that run.
func (r *Regions) reload(t testing.TB, change func(*configs.Config)) {
	t.Helper()
	for _, s := range r.sites {
		c, err := configs.Load(s.config)
		if err != nil {
			t.Fatal(err)
		}
		change(c)
		text, err := c.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(s.config, text, 0o600); err != nil {
			t.Fatal(err)
		}
		if s.up {
			_ = s.process.Cmd.Process.Signal(syscall.SIGHUP) // Failed reports a process that has exited
		}
	}
}

func moveBucket(l *faultLab) fault {
	home := l.anyBucketHome()
	arguments := featureBucket + " --home " + home
	f := l.operation("bucket move", featureBucket, arguments)
	f.stopsWork = true
	f.cleanup = func() { // finishes a move that was refused or interrupted
		l.ensure("bucket move " + arguments)
		l.bucketHome = home
	}
	return f
}

func recreateBucket(l *faultLab) fault {
	home := l.anyBucketHome()
	f := l.operation("bucket delete", featureBucket, featureBucket)
	f.stopsWork = true
	f.cleanup = func() {
		l.ensure("bucket delete "+featureBucket, exitRefused)
		l.bucketHome = home
		l.createBucket()
	}
	return l.during(f, &l.features.history.bucket.recreations)
}

func recreateGroup(l *faultLab) fault {
	group := []string{retryGroup, orderedGroup}[l.rng.IntN(2)]
	f := l.operation("group delete", group, group)
	f.stopsWork = true
	f.cleanup = func() { l.ensure(groupCommands[group]) }
	return f
}

// createAndDeleteGroup creates and deletes a group, which no region may resurrect.
func createAndDeleteGroup(l *faultLab) fault {
	var create *testkit.Process
	remove := func() { l.ensure("group delete TEMPORARY", exitRefused) }
	return fault{name: "group create", target: "TEMPORARY",
		begin: func() { create = l.startCommand("group create TEMPORARY --topic " + disposableSubjects) },
		undo: func() { // the group has no members, so a removal of a region would wait for it forever
			create.Wait(l.t, failbackTimeout)
			remove()
		},
		cleanup: remove, // a region that was removed has refused the first attempt
	}
}
