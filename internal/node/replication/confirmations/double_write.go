package confirmations

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	// catchUpTimeout is the time in which a slave must reach the current ends of the logs. A slower one would soon time out
	// again.
	catchUpTimeout      = slaveTimeout / 2
	catchUpPollInterval = 10 * time.Millisecond
	// criticalAfter is how long a master may be alone before that is critical. A restart of its slave takes less.
	criticalAfter = 30 * time.Second
)

// Election is a master's access to its voters and its slave.
type Election interface {
	// Slave identifies the slave's current process, and reports whether that has checked its copies. run is "" if the slave
	// is stopping, or has been silent for longer than timeout.
	Slave(timeout time.Duration) (run string, settled bool)
	// RecordAlone blocks until no later master can assume that the slave has the acknowledged messages. It returns only the
	// error of ctx.
	RecordAlone(ctx context.Context) error
	// RecordDoubleWrite blocks until the voters have stored that a run of the slave has all acknowledged messages of some logs.
	// After an error, they may or may not have.
	RecordDoubleWrite(ctx context.Context, run string, covered []geo.LogName) error
}

// alonePeriod is a time in which the voters do not have double write on record.
type alonePeriod struct {
	since time.Time
	why   string
}

// doubleWrite begins and ends double write during one term of a master.
type doubleWrite struct {
	*Service
	election Election
	slave    geo.Region // its node name, which its links give as their region
}

// doubledPart is a CommitLog with double write.
type doubledPart struct {
	*logs.Log
	queue *queue
}

// RunDoubleWrite decides when the logs with mode sync wait for the slave, until ctx is cancelled. A master calls it while it
// holds the lease. The order of the steps keeps the voters' record true:
//
//  1. Record that the master is alone. Only then release acknowledgements without the slave.
//  2. When the slave is close behind, hold acknowledgements again.
//  3. Wait until the slave has reached the ends that the logs have now. It then has every acknowledged message.
//  4. Record double write. If the slave fails at any time after step 2, continue with step 1.
func (s *Service) RunDoubleWrite(ctx context.Context, election Election) {
	if !s.awaitSyncLog(ctx) {
		return
	}
	defer s.period.Store(nil)
	d := &doubleWrite{Service: s, election: election, slave: logs.Siblings(s.Config)[0]}
	why := "it has just become master"
	for election.RecordAlone(ctx) == nil {
		s.setAlone(true)
		d.reportAlone(why)
		run, caughtUp := d.awaitSlave(ctx)
		if !caughtUp {
			return
		}
		s.setAlone(false)
		why = d.maintain(ctx, run)
	}
}

// awaitSyncLog blocks until a log has double write, which a reload can add. It returns false if ctx is cancelled first.
func (s *Service) awaitSyncLog(ctx context.Context) bool {
	for {
		now, changed := s.Settings.Now()
		if slices.ContainsFunc(now.Logs, func(l configs.Log) bool { return now.DoubleWrites(&l) }) {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// awaitSlave blocks until the slave keeps up with all logs, and returns its run. It returns false if ctx is cancelled first.
func (d *doubleWrite) awaitSlave(ctx context.Context) (run string, caughtUp bool) {
	for sys.Tick(ctx, assessInterval) {
		run, settled := d.election.Slave(slaveTimeout)
		why := d.obstacle(run)
		if why == "" && settled && d.catchesUp(ctx, run, d.openParts()) {
			return run, true
		}
		if why == "" {
			why = fmt.Sprintf("%s is catching up", d.slave)
		}
		d.reportAlone(why)
	}
	return "", false
}

// maintain records double write, and extends the record to logs that open later. It returns why the master must continue alone.
func (d *doubleWrite) maintain(ctx context.Context, run string) (why string) {
	covered := map[geo.LogName]bool{}
	for sys.Tick(ctx, assessInterval) {
		if why := d.obstacle(run); why != "" {
			return why
		}
		added := d.uncovered(covered)
		if len(added) == 0 {
			continue
		}
		if _, settled := d.election.Slave(slaveTimeout); !settled || !d.catchesUp(ctx, run, added) {
			continue
		}
		for _, part := range added {
			covered[part.ID.Log] = true
		}
		if err := d.election.RecordDoubleWrite(ctx, run, slices.Sorted(maps.Keys(covered))); err != nil {
			return err.Error()
		}
		d.reportDoubleWrite()
	}
	return ""
}

// parts returns the region's CommitLogs with double write.
func (d *doubleWrite) parts() (parts []doubledPart) {
	for _, log := range d.Workers.Logs() {
		if !d.isConfirmable(log.ID) {
			continue
		}
		if q := d.queueOf(log.ID).slave; q.Enabled() {
			parts = append(parts, doubledPart{log, q})
		}
	}
	return parts
}

func (d *doubleWrite) openParts() []doubledPart {
	return slices.DeleteFunc(d.parts(), func(part doubledPart) bool { return !part.Opened() })
}

// uncovered returns the parts of the logs that can be added to the record. A log with a closed part cannot, because the slave may
// lack messages that an earlier master has acknowledged there.
func (d *doubleWrite) uncovered(covered map[geo.LogName]bool) []doubledPart {
	parts := slices.DeleteFunc(d.parts(), func(part doubledPart) bool { return covered[part.ID.Log] })
	closed := map[geo.LogName]bool{}
	for _, part := range parts {
		if !part.Opened() {
			closed[part.ID.Log] = true
		}
	}
	return slices.DeleteFunc(parts, func(part doubledPart) bool { return closed[part.ID.Log] })
}

// obstacle returns why acknowledgements cannot wait for a run of the slave, or "".
func (d *doubleWrite) obstacle(run string) (why string) {
	switch current, _ := d.election.Slave(slaveTimeout); {
	case current == "":
		return fmt.Sprintf("%s is stopped or unreachable", d.slave)
	case current != run:
		return fmt.Sprintf("%s has restarted", d.slave)
	}
	for _, part := range d.parts() {
		open := part.Opened()
		part.queue.inspect(func(t *tracker, now time.Time) { why = d.explain(part.ID, t, now, open) })
		if why != "" {
			return why
		}
	}
	return ""
}

// explain returns why the slave does not confirm the messages of a part, or "".
func (d *doubleWrite) explain(id geo.CommitLog, t *tracker, now time.Time, open bool) string {
	if !open && len(t.held) == 0 { // the slave cannot replicate it, and no producer waits
		return ""
	}
	replica, reported := t.replicas[d.slave]
	switch cause := t.outage(now); {
	case reported && !replica.flushed:
		return fmt.Sprintf("the file of %s does not give %s mode sync", d.slave, id.Log.Base())
	case cause == unreachable:
		return fmt.Sprintf("%s does not replicate %s", d.slave, id)
	case cause == lagging:
		return fmt.Sprintf("%s has not stored offset %d of %s within %s", d.slave, t.overdue, id, slaveTimeout)
	case replica.last < t.acknowledged:
		return fmt.Sprintf("%s has lost messages of %s, and is copying them again", d.slave, id)
	}
	return ""
}

// catchesUp reports whether the slave reaches the current ends of some parts within catchUpTimeout.
func (d *doubleWrite) catchesUp(ctx context.Context, run string, parts []doubledPart) bool {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	goals := make(map[*queue]geo.Offset, len(parts))
	for _, part := range parts {
		extent, err := part.Stored().Extent(ctx)
		if err != nil {
			return false // the log's status explains that
		}
		goals[part.queue] = extent.Last
	}
	for {
		maps.DeleteFunc(goals, (*queue).hasConfirmed)
		if len(goals) == 0 {
			return true
		}
		if d.obstacle(run) != "" || !sys.Sleep(ctx, catchUpPollInterval) {
			return false
		}
	}
}

// reportAlone updates the status, and records an event at the start of a period.
func (d *doubleWrite) reportAlone(why string) {
	if current := d.period.Load(); current != nil {
		d.period.Store(&alonePeriod{since: current.since, why: why})
		return
	}
	d.period.Store(&alonePeriod{since: time.Now(), why: why})
	text := d.describeAlone(why)
	d.Log.Warn(text)
	d.recordEvent("alone", text)
}

// reportDoubleWrite ends a period alone, if there is one.
func (d *doubleWrite) reportDoubleWrite() {
	ended := d.period.Swap(nil)
	if ended == nil {
		return
	}
	text := fmt.Sprintf("double write is in force in %s: %s has every message that %s has acknowledged; the master was alone for %s",
		d.region, d.slave, d.Config.Node, api.FormatAge(time.Since(ended.since)))
	d.Log.Info(text)
	d.recordEvent("resumed", text)
}

// recordEvent replaces the last event about the same change. It does not wait, because the voters have the record that counts.
func (d *doubleWrite) recordEvent(change, text string) {
	d.Events.Record(control.Record{Kind: control.DoubleWrite, Key: string(control.DoubleWrite) + "/" + change, Text: text})
}

func (s *Service) describeAlone(why string) string {
	return fmt.Sprintf("%s, the master of %s, acknowledges messages without its slave, because %s", s.Config.Node, s.region, why)
}

// Problems reports a master that continues alone.
func (s *Service) Problems() []api.Problem {
	period := s.period.Load()
	if period == nil {
		return nil
	}
	text := s.describeAlone(period.why) + "; they may be lost with its disk. Double write resumes once the slave runs and has caught up"
	return []api.Problem{{
		Kind: api.ProblemAlone, Grave: time.Since(period.since) >= criticalAfter, Region: s.region, Node: s.Config.Node, Text: text,
	}}
}
