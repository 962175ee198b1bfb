//go:build slow

package chaos

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/testkit"
)

// damageMix damages one file of one node, and checks that the deployment recovers without an operator.
var damageMix = mix{name: "damage", custom: func(t *testing.T, r *result) { runDamage(t, r, planDamage(t, r.Seed)) }}

const (
	damageDurable = "AUDIT"
	damageGroup   = "BILLING"
	// With a gossip key, a data directory has a storage secret.
	damageKey = "ZGFtYWdlLWxhYi1nb3NzaXAta2V5LTMyLWJ5dGVzISE="

	// The log of us-east gets two seals. In a large run it also fills a segment.
	damageBatch     = 460
	damageBatches   = 5
	damageRetention = 1290

	attemptTimeout = 10 * time.Second
)

// damageLab is one run of the damage mix.
type damageLab struct {
	*faultLab
	plan   damagePlan
	victim string // the node whose file is damaged
	kind   string // the file's kind
	// client is connected to the victim's region.
	client    jetstream.JetStream
	logs      []*expectedLog
	consumers []*checkedConsumer
	keys      map[string]string // the bucket's expected content
	backups   string            // directory
}

func runDamage(t *testing.T, r *result, plan damagePlan) {
	l := &damageLab{faultLab: &faultLab{t: t, result: r}, plan: plan, keys: map[string]string{}, backups: t.TempDir()}
	l.logf("seed %d: %s", r.Seed, plan)
	l.start()
	l.fill()

	l.victim = l.pickVictim()
	if plan.state == "running" {
		l.damageFile()
	} else {
		l.stopVictim(plan.state == "killed")
		l.damageFile()
		l.regions.Launch(t, l.victim)
	}
	began := time.Now()
	l.useAndCheck()
	r.recovered(time.Since(began))

	// A running node may not read the file again, and a repair may exist only in memory. A restart reveals both.
	l.logf("restart %s", l.victim)
	l.stopVictim(plan.killAgain)
	l.regions.Launch(t, l.victim)
	l.useAndCheck()
	l.backUp()
	l.checkReports()
}

// checkReports logs the repairs that the victim has reported. The other nodes must have reported none.
func (l *damageLab) checkReports() {
	for _, site := range l.regions.sites {
		for _, process := range append(site.earlier, site.process) {
			for line := range strings.Lines(process.Output()) {
				_, finding, found := strings.Cut(line, "repairing a damaged file")
				switch {
				case found && site.Name == l.victim:
					l.t.Log("reported", strings.TrimSpace(finding))
				case found:
					l.recordError(fmt.Errorf("%s has no damaged file, but reports: %s", site.Name, line))
				}
			}
		}
	}
}

func (l *damageLab) configure(c *configs.Config) {
	fastFailback(c)
	enableSlaveReads(c)
	c.Gossip.Key = damageKey
	c.Logs[0].Uncompressed = !l.plan.uses("compress")
	if l.plan.uses("retention") {
		c.Logs[0].Retention.MaxEntries = damageRetention
	}
	if l.plan.uses("async") {
		flushAsync(c)
	}
}

// start starts the regions, and creates the bucket and the consumers.
func (l *damageLab) start() {
	l.regions = StartRegions(l.t, Options{Regions: damageRegions, Brokers: map[string]int{l.plan.region: l.plan.brokers}, Configure: l.configure})
	l.load = idleWorkload(l.t, l.regions)
	l.load.Include(l.t, l.regions.Slaves()...)
	l.client = l.load.clients[l.plan.region]
	awaitJoined(l.t, l.regions, damageRegions...)
	l.recover()

	l.bucketHome = damageRegions[0]
	if l.hasSlave(l.bucketHome) {
		l.bucketHome = damageRegions[1]
	}
	l.operate(l.bucketHome, "bucket create "+featureBucket+" --home "+l.bucketHome+" --yes")
	l.operate(l.plan.region, "group create "+damageGroup+" --topic "+Topic+" --ack-wait 2s --yes")
	for _, origin := range damageRegions {
		log := &expectedLog{origin: origin, history: l.load.Histories[origin]}
		if l.plan.uses("retention") {
			log.limit = damageRetention
		}
		l.logs = append(l.logs, log)
		l.addConsumers(log)
	}
}

// fill gives the nodes files of every kind. It returns when all copies are equal. The consumers then have a backlog.
func (l *damageLab) fill() {
	long, short := l.logs[0], l.logs[1]
	size := 100
	if l.plan.large {
		size = 40 << 10 // only a full segment has an index and a summary
	}
	for batch := range damageBatches {
		l.consume()
		l.publish(long, damageBatch, size)
		l.publish(short, 20, 100)
		l.putKeys()
		l.recover() // otherwise retention could overtake a replica
		if batch == damageBatches-2 {
			l.backUp()
		}
	}
	if l.plan.uses("purge") {
		l.purge(long)
		l.purge(short)
	}
	l.await("both regions have the seals", l.checkSeals)
	l.checkpoint()
	l.await("the copies are equal before the damage", l.checkCopies)
}

// checkpoint restarts the nodes of the victim's region, which moves all parts into segments. It then adds entries that only the WAL has.
func (l *damageLab) checkpoint() {
	for _, node := range l.regions.Nodes(l.plan.region) {
		shutDown(l.t, l.regions, node)
		l.regions.Restart(l.t, node)
	}
	for _, log := range l.logs {
		l.publish(log, 20, 100)
	}
	l.putKeys()
}

func (l *damageLab) pickVictim() string {
	nodes := l.regions.Nodes(l.plan.region)
	if len(nodes) == 1 {
		return nodes[0]
	}
	leader := l.regions.Master(l.t, l.plan.region)
	if l.plan.leader {
		return leader
	}
	return nodes[(slices.Index(nodes, leader)+1)%len(nodes)]
}

func (l *damageLab) stopVictim(kill bool) {
	if kill {
		l.regions.Kill(l.t, l.victim)
	} else {
		shutDown(l.t, l.regions, l.victim)
	}
}

// useAndCheck writes to every log and to the bucket, and checks the deployment. It runs no command that repairs anything,
// but verify reads all entries, as the scrubber would later.
func (l *damageLab) useAndCheck() {
	l.await(l.victim+" has started", l.checkStarted)
	for _, log := range l.logs {
		l.publish(log, 20, 100)
	}
	l.putKeys()
	l.consume()
	l.operate(l.plan.region, "verify")
	l.await("the copies are complete", l.checkCopies)
	if !l.plan.uses("retention") { // otherwise the sealed blocks are no longer whole
		l.await("both regions have the seals", l.checkSeals)
	}
	l.await("the bucket is complete", l.checkBucket)
	for _, site := range l.regions.sites {
		l.await("status reports no problem at "+site.Name, func(context.Context) error { return l.checkStatus(site) })
	}
}

// checkStatus runs geomq status.
func (l *damageLab) checkStatus(at *site) error {
	out, code := testkit.Run(l.t, "status", "--admin", at.Admin)
	if code == 0 {
		return nil
	}
	acceptReportedLoss(l.t, out, at.Admin) // checkCopies has shown what is left
	return fmt.Errorf("exit code %d:\n%s", code, out)
}

func (l *damageLab) backUp() {
	if l.plan.uses("backup") {
		l.operate(l.plan.region, "backup "+l.backups+" --keep 1 --region "+l.plan.region)
	}
}

// operate repeats a command at a region or node until it succeeds.
func (l *damageLab) operate(at, command string) {
	l.t.Helper()
	l.await("geomq "+command+" succeeds at "+at, func(context.Context) error {
		out, code := testkit.Run(l.t, append(strings.Fields(command), "--admin", l.regions.admin(at))...)
		if code != 0 {
			return fmt.Errorf("exit code %d:\n%s", code, out)
		}
		return nil
	})
}

// await waits until check succeeds. Otherwise, or if a node exits, it records the failure and ends the run.
func (l *damageLab) await(what string, check func(context.Context) error) {
	l.t.Helper()
	began := time.Now()
	err := testkit.Eventually(l.t, convergeTimeout, func(ctx context.Context) error {
		l.require(l.regions.Failed())
		ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
		defer cancel()
		return check(ctx)
	})
	if err != nil {
		l.require(fmt.Errorf("expected that %s: %w", what, err))
	}
	if took := time.Since(began); took > time.Second {
		l.logf("waited %.1f s until %s", took.Seconds(), what)
	}
}

// require records a non-nil error and ends the run.
func (l *damageLab) require(err error) {
	l.t.Helper()
	if err != nil {
		l.recordError(err)
		l.t.FailNow()
	}
}
