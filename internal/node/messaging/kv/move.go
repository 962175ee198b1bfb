package kv

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// A moved bucket continues in a new log, because a region writes only its own logs. The new log starts with a copy of
// the local replica at the same offsets, which preserves revisions. The old home is fenced first, and the replica
// catches up. If the old home is down, its unreplicated puts go to its ledger when it returns, and new revisions start
// far above any that it may have assigned.

// closing is the subject prefix of the new home's request to fence the old one.
const closing = "close."

// moving, followed by the new home, is the reason for which the old home's log is closed.
const moving = "it gets another home, "

// closed is the old home's reply.
type closed struct {
	Last  geo.Offset `json:"last"`
	Error string     `json:"error,omitempty"`
}

// MoveBucket handles an api.MoveBucketRequest.
func (mgr *Manager) MoveBucket(ctx context.Context, op api.MoveBucketRequest, report api.Report) (api.Outcome, error) {
	if err := mgr.PrepareToDefine(ctx); err != nil {
		return api.Outcome{}, err
	}
	s := lifecycle.NewSteps(report, op.DryRun)
	d, err := mgr.lookup(op.Bucket)
	if err != nil {
		return api.Outcome{}, err
	}
	text := fmt.Sprintf("the home of bucket %s is %s", d.Bucket, op.Home)
	if d.Home == op.Home { // an interrupted move may have left it closed
		err := s.Do(ctx, "open the bucket in "+string(d.Home), 0, "already its home", func(ctx context.Context, _ func(uint64)) error {
			return mgr.Node.Close(ctx, d.Log(), "")
		})
		if err == nil {
			err = mgr.awaitAvailable(ctx, s, d)
		}
		return api.Outcome{Text: text}, err
	}
	if err := mgr.movable(ctx, d, op); err != nil {
		return api.Outcome{}, err
	}
	next, err := mgr.move(ctx, s, d, op)
	if err == nil {
		err = mgr.record(ctx, s, next, text+" now"+lifecycle.Because(op.Reason))
	}
	if err == nil {
		err = mgr.awaitAvailable(ctx, s, next)
	}
	if op.DryRun {
		text = fmt.Sprintf("the home of bucket %s would be %s", d.Bucket, op.Home)
	}
	if op.Lost {
		text += fmt.Sprintf(". Puts that %s had not replicated are missing, and will be in the ledger of %s when it is back: geomq ledger ls", d.Home, d.Home)
	}
	return api.Outcome{Text: text}, err
}

func (mgr *Manager) lookup(bucket geo.Bucket) (Definition, error) {
	d, known := mgr.Of(bucket)
	if !known || d.Deleted {
		return d, fmt.Errorf("%w: there is no replicated bucket %s; see geomq bucket ls", api.ErrNotFound, bucket)
	}
	return d, nil
}

// movable rejects a move that would lose data without the operator's consent.
func (mgr *Manager) movable(ctx context.Context, d Definition, op api.MoveBucketRequest) error {
	if err := mgr.checkCreate(ctx, Definition{Bucket: d.Bucket, Home: op.Home}); err != nil {
		return err
	}
	unreachable := mgr.lost(d.Home)
	switch log := mgr.Workers.Find(d.Log()); {
	case log == nil:
		return fmt.Errorf("%w: %s has no replica of the bucket yet", api.ErrNotReady, op.Home)
	case unreachable && !op.Lost:
		return fmt.Errorf("%w: %s, the home of %s, is unreachable: start it, or move the bucket without it (--lost). Puts that have not reached %s "+
			"then go to a ledger. If %s is only partitioned, that includes the puts that it still accepts", api.ErrRefused, d.Home, d.Bucket, op.Home, d.Home)
	case !unreachable && op.Lost:
		return fmt.Errorf("%w: %s, the home of %s, is reachable: move the bucket without --lost, and nothing is lost", api.ErrRefused, d.Home, d.Bucket)
	}
	return nil
}

// move creates the bucket's next log, which is not yet writable.
func (mgr *Manager) move(ctx context.Context, s lifecycle.Steps, d Definition, op api.MoveBucketRequest) (next Definition, err error) {
	log, through := mgr.Workers.Find(d.Log()), geo.Offset(0)
	if op.Lost {
		through, err = mgr.longestCopy(ctx, d, log)
	} else if err = mgr.blocked(d); err == nil {
		err = s.Do(ctx, "close the bucket in "+string(d.Home), 0, "puts are rejected until it is reopened", func(ctx context.Context, _ func(uint64)) (err error) {
			through, err = mgr.closeAt(ctx, d, op.Home)
			return err
		})
	}
	if err != nil {
		return d, err
	}
	err = s.Do(ctx, "replicate the remaining puts", uint64(through), "", func(ctx context.Context, done func(uint64)) error {
		var blocked error
		err := lifecycle.Until(ctx, func() bool {
			last := localEnd(ctx, log)
			done(uint64(last))
			if last < through {
				blocked = mgr.blocked(d)
			}
			return last >= through || blocked != nil
		})
		if blocked != nil && !op.Lost {
			blocked = fmt.Errorf("%w. The bucket stays closed until then; geomq bucket move %s --home %s opens it where it is", blocked, d.Bucket, d.Home)
		}
		return errors.Join(err, blocked)
	})
	if err != nil {
		return d, err
	}
	next = d.movedTo(op.Home, through)
	err = s.Do(ctx, "copy the bucket into a log of "+string(op.Home), 0, "", func(ctx context.Context, _ func(uint64)) error {
		held, err := log.Lookup(ctx)
		if err != nil {
			return err
		}
		next, err = mgr.copyInto(ctx, held, d, op)
		return err
	})
	return next, err
}

// blocked returns an error if this region's copy of the bucket cannot catch up.
func (mgr *Manager) blocked(d Definition) error {
	if why := mgr.Node.Blocked(d.Log()); why != "" {
		return fmt.Errorf("%w: %s cannot fetch the newest puts of bucket %s, because its link is not running (%s): see geomq link ls, resume or repair the link, and move the bucket again", api.ErrRefused, mgr.Config.Region, d.Bucket, why)
	}
	return nil
}

// longestCopy returns where the most complete copy of a bucket with a lost home ends. A region that is not lost
// itself has to answer, because it may have puts that no other region has.
func (mgr *Manager) longestCopy(ctx context.Context, d Definition, log *logs.Log) (last geo.Offset, err error) {
	reply, unreachable := log.QueryAll(ctx, log.OtherRegions())
	for region, err := range unreachable {
		if region != d.Home && !mgr.lost(region) {
			return 0, fmt.Errorf("%w: %s may have the most complete copy of bucket %s, and did not say where it ends: %w; try again", api.ErrNotReady, region, d.Bucket, err)
		}
	}
	for _, there := range reply {
		last = max(last, there.Extent.Last)
	}
	return last, nil
}

// localEnd returns the last offset of this region's copy, or 0 if there is none or it cannot be read.
func localEnd(ctx context.Context, log *logs.Log) geo.Offset {
	held, err := log.Lookup(ctx)
	if err != nil {
		return 0
	}
	extent, _ := held.Extent(ctx)
	return extent.Last
}

// closeAt makes the home reject puts, and returns the last offset of its log.
func (mgr *Manager) closeAt(ctx context.Context, d Definition, next geo.Region) (geo.Offset, error) {
	ctx, cancel := context.WithTimeout(ctx, logs.SlowQueryTimeout)
	defer cancel()
	answer, err := mgr.Network.Put(ctx, d.Home, &nats.Msg{Subject: closing + string(d.Bucket), Data: []byte(next)})
	var reply closed
	if err == nil {
		err = json.Unmarshal(answer, &reply)
	}
	if err == nil && reply.Error != "" {
		err = errors.New(reply.Error)
	}
	if err != nil {
		return 0, fmt.Errorf("%w: could not ask %s to close the bucket: %w. Repeat the command to retry, or cancel the move with geomq bucket move %s --home %s", api.ErrNotReady, d.Home, err, d.Bucket, d.Home)
	}
	return reply.Last, nil
}

// close handles the request of a bucket's next home to fence the log.
func (mgr *Manager) close(ctx context.Context, m *nats.Msg) []byte {
	d, known := mgr.Of(geo.Bucket(strings.TrimPrefix(m.Subject, closing)))
	answer := closed{}
	err := errors.New("this region is not its home")
	if known && !d.Deleted && d.Home == mgr.Config.Region {
		err = errors.New("its log is recovering, so its last offset is not known yet")
		if log := mgr.Workers.Find(d.Log()); log != nil && log.Opened() {
			err = mgr.Node.Close(ctx, d.Log(), moving+string(m.Data))
		}
	}
	if err == nil {
		var log *broker.CommitLog
		if log, err = mgr.Broker.Lookup(ctx, d.Log()); err == nil {
			answer.Last, err = log.Fence(ctx)
		}
	}
	if err != nil {
		answer.Error = err.Error()
	}
	text, _ := json.Marshal(answer) // cannot fail
	return text
}

// copyInto creates the bucket's new log in this region. An incomplete log from an earlier attempt is replaced.
func (mgr *Manager) copyInto(ctx context.Context, from logs.Stored, d Definition, op api.MoveBucketRequest) (Definition, error) {
	extent, err := from.Extent(ctx)
	if err != nil {
		return d, err
	}
	next := d.movedTo(op.Home, extent.Last)
	if _, err := mgr.Broker.Lookup(ctx, next.Log()); err == nil {
		if err := mgr.Node.Remove(ctx, next.Log(), extent.Last, ""); err != nil {
			return d, err
		}
	}
	log, err := mgr.Node.Create(ctx, mgr.logOf(next), next.Log(), extent)
	if err != nil {
		return d, err
	}
	if op.Lost || len(extent.Epochs) > 1 {
		if err := mgr.lead(ctx, next.Log()); err != nil {
			return d, err
		}
	}
	if err := log.BeginRestore(ctx, extent.Last+1); err != nil {
		return d, err
	}
	if err := copyEntries(ctx, from, log, extent); err != nil {
		return d, err
	}
	end := extent.Last
	if op.Lost {
		if end, err = skipAhead(ctx, log, extent, mgr.Workers.Find(d.Log())); err != nil {
			return d, err
		}
	}
	if err = log.EndRestore(ctx); err == nil {
		err = log.Flush(ctx)
	}
	if err == nil {
		err = mgr.Node.Settle(next.Log(), end)
	}
	if err == nil {
		err = mgr.reportEpoch(ctx, log, d, op)
	}
	return next, err
}

// leadTimeout limits the wait for the leadership of a new log, of which this broker may have no copy.
const leadTimeout = 20 * time.Second

// lead makes this broker the leader of a log, because only the leader can skip the gap before an epoch with one record.
func (mgr *Manager) lead(ctx context.Context, id geo.CommitLog) error {
	if !mgr.Role.SharesStreams() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, leadTimeout)
	defer cancel()
	err := lifecycle.Until(ctx, func() bool {
		if leader, _ := mgr.Broker.KnownLeader(id); leader == mgr.Broker.Name() {
			return true
		}
		_ = mgr.Broker.TakeLead(ctx, id) // it fails during an election
		return false
	})
	if err != nil {
		return fmt.Errorf("%w: %s could not become the leader of %s: repeat the command, with the --admin of another broker", api.ErrNotReady, mgr.Config.Node, id)
	}
	return nil
}

// reportEpoch records the event of the last epoch in a bucket's next log. Without it, the log's recovery would report an
// epoch that was only copied as a possible loss.
func (mgr *Manager) reportEpoch(ctx context.Context, log logs.Stored, d Definition, op api.MoveBucketRequest) error {
	extent, err := log.Extent(ctx)
	if err != nil || len(extent.Epochs) <= 1 {
		return err
	}
	id := d.movedTo(op.Home, 0).Log()
	epoch := extent.Epochs.Latest()
	event := logs.EpochEvent(id, epoch, fmt.Sprintf("%s continues epoch %d of %s, with all of its puts.", id, epoch.Number, d.Log()))
	if op.Lost {
		event.Text = fmt.Sprintf("%s continues in epoch %d at offset %d: the bucket was moved without %s. Puts that it acknowledged after revision %d are missing.",
			id, epoch.Number, epoch.First, d.Home, epoch.PrevEnd)
		event.Payload = control.PossibleLoss
	}
	select {
	case <-mgr.Events.Record(event):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// copyEntries copies entries and preserves their offsets.
func copyEntries(ctx context.Context, from logs.Stored, to logs.Stored, extent geo.Extent) error {
	appender, err := to.Append(ctx, max(extent.First, 1)-1, func(geo.Offset) {})
	if err != nil {
		return err
	}
	defer appender.Close()
	next := max(extent.First, 1)
	for e, err := range logs.Entries(ctx, from.Checked(), extent.Range()) {
		if err == nil && e.Offset > next {
			err = appender.Skip(ctx, e.Offset-1)
		}
		if err == nil {
			err = appender.Append(ctx, []entry.Entry{*e})
		}
		if err != nil {
			return err
		}
		next = e.Offset + 1
	}
	return appender.Skip(ctx, extent.Last) // blocks until everything is stored
}

// skipAhead starts an epoch far above any revision that a lost home may have assigned.
func skipAhead(ctx context.Context, log logs.Stored, extent geo.Extent, of *logs.Log) (geo.Offset, error) {
	var heard geo.LastHeartbeat // without one, the time is the longest possible
	if of.Link != nil {
		heard = of.Link.Status().Heard
	}
	end := max(extent.Last, heard.Last) + geo.GrowthBound(time.Since(heard.At))
	epoch := geo.Epoch{Number: extent.Epochs.Latest().Number + 1, PrevEnd: extent.Last, First: end + 1}
	if err := log.SetEpochs(ctx, append(slices.Clone(extent.Epochs), epoch)); err != nil {
		return 0, err
	}
	return end, log.SkipTo(ctx, extent.Last, end)
}
