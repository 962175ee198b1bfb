package logadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// Purge handles an api.PurgeRequest.
func (svc *Service) Purge(ctx context.Context, op api.PurgeRequest, report api.Report) (api.Outcome, error) {
	id, err := geo.ParseCommitLog(op.Log)
	if err != nil {
		return api.Outcome{}, fmt.Errorf("%w: %w", api.ErrBadRequest, err)
	}
	if err := svc.CheckMember(); err != nil {
		return api.Outcome{}, err
	}
	svc.purging.RLock()
	defer svc.purging.RUnlock()
	out, err := svc.purgeQueues(ctx, id, op, report)
	if err != nil {
		return out, err
	}
	log, known := svc.Configured.Named(id.Log)
	if op.Subject != "" && known && id.Log.Base() == id.Log && !geo.Topics(log.Topics).Overlaps(geo.Topic(op.Subject)) {
		out.Text += fmt.Sprintf(". Check the subject: %s matches none of the log's topics, %s", op.Subject, geo.Topics(log.Topics))
	}
	return svc.withOutstanding(svc.withDeadLetters(out, id), id), nil
}

// purgeQueues purges the queues that id names. Offsets refer to one queue. A subject may occur in any queue and among
// delayed messages, so a purge by subject that names no queue covers all current and former queues of the origin.
func (svc *Service) purgeQueues(ctx context.Context, id geo.CommitLog, op api.PurgeRequest, report api.Report) (api.Outcome, error) {
	if id.Queue != geo.SoleQueue {
		return svc.purge(ctx, op, report)
	}
	var err error
	queues := svc.queuesFrom(id.Log, id.Origin)
	if id.Origin == svc.Config.Region {
		queues, err = svc.WrittenQueues(ctx, id.Log)
	}
	if op.Subject != "" {
		queues = append(queues, svc.delayLogs(id)...)
	}
	onlyQueue := len(queues) == 1 && queues[0] == id
	switch {
	case err != nil:
		return api.Outcome{}, err
	case len(queues) == 0 || onlyQueue:
		return svc.purge(ctx, op, report)
	case op.Subject != "":
		return svc.purgeAll(ctx, queues, op, report)
	}
	out, err := svc.purge(ctx, op, report)
	if err == nil {
		others := slices.DeleteFunc(queues, func(q geo.CommitLog) bool { return q == id })
		out.Text += fmt.Sprintf(". %s is one of several queues, each with its own offsets; nothing is purged from %s", id, geo.Streams(others))
	}
	return out, err
}

// WrittenQueues returns all queues of a log that this region's producers have written, including those from before a
// change of the queue count or the log's retirement.
func (svc *Service) WrittenQueues(ctx context.Context, log geo.LogName) (queues []geo.CommitLog, err error) {
	if queues = svc.queuesFrom(log, svc.Config.Region); len(queues) > 0 {
		return queues, nil
	}
	held, err := svc.Broker.CommitLogs(ctx)
	for i := range held {
		if id := held[i].ID; id.Origin == svc.Config.Region && id.Log == log {
			queues = append(queues, id)
		}
	}
	slices.SortFunc(queues, byQueue)
	return queues, err
}

// queuesFrom returns an origin's current and former queues of a log that this region holds.
func (svc *Service) queuesFrom(log geo.LogName, origin geo.Region) (queues []geo.CommitLog) {
	for _, l := range svc.Workers.Logs() {
		if l.ID.Log == log && l.ID.Origin == origin {
			queues = append(queues, l.ID)
		}
	}
	slices.SortFunc(queues, byQueue)
	return queues
}

// delayLogs returns the logs that store delayed messages for id.
func (svc *Service) delayLogs(id geo.CommitLog) (found []geo.CommitLog) {
	for _, l := range svc.Workers.Logs() {
		if into, is := l.Config.Awaited(); is && into == id.Log && l.ID.Origin == id.Origin {
			found = append(found, l.ID)
		}
	}
	return found
}

func byQueue(a, b geo.CommitLog) int { return cmp.Compare(a.Queue, b.Queue) }

// purgeAll purges each queue on its leader. A failure does not stop the remaining queues.
func (svc *Service) purgeAll(ctx context.Context, queues []geo.CommitLog, op api.PurgeRequest, report api.Report) (all api.Outcome, err error) {
	var failed []error
	whole := op.Log
	for _, id := range queues {
		op.Log = id.Stream()
		named := func(s api.Step) {
			s.Name += ": " + id.Stream()
			report(s)
		}
		out, err := svc.purge(ctx, op, named)
		if errors.Is(err, api.ErrElsewhere) {
			if op.Log == whole { // this name selects all queues, so its leader must run the whole operation
				return api.Outcome{}, err
			}
			out, err = svc.purgeRemote(ctx, op, named)
		}
		if err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", id, err))
		}
		all.Entries += out.Entries
		all.Outstanding = append(all.Outstanding, out.Outstanding...)
	}
	verb := geo.Are(all.Entries)
	if op.DryRun {
		verb = "would be"
	}
	all.Text = fmt.Sprintf("%s %s deleted in %s", geo.Entries(all.Entries), verb, geo.Streams(queues))
	if queues[0].Origin == svc.Config.Region {
		all.Text += "; replicas follow within a heartbeat"
	}
	err = errors.Join(failed...)
	if 0 < len(failed) && len(failed) < len(queues) && !op.DryRun { // not a refusal, because some entries were deleted
		err = fmt.Errorf("%d entries are deleted, but not in all queues; repeat the command: %v", all.Entries, err)
	}
	return all, err
}

// purgeRemote forwards the purge of a queue to the node that leads it.
func (svc *Service) purgeRemote(ctx context.Context, op api.PurgeRequest, report api.Report) (api.Outcome, error) {
	peer, err := svc.Peers.Holder(ctx, svc.Config.Region)
	if err != nil {
		return api.Outcome{}, err
	}
	defer peer.Close()
	return peer.Do(ctx, op, report)
}

// purge purges one queue. It trims the oldest entries, or deletes those that match a subject.
func (svc *Service) purge(ctx context.Context, order api.PurgeRequest, report api.Report) (api.Outcome, error) {
	s := lifecycle.NewSteps(report, order.DryRun)
	if id, err := geo.ParseCommitLog(order.Log); err == nil && id.Origin != svc.Config.Region {
		request, err := newPurgeRequest(ctx, svc, s, id, order.Reason, order.AcceptLoss)
		if err != nil {
			return api.Outcome{}, err
		}
		return request.run(ctx, order)
	}
	log, err := svc.erasable(ctx, order.Log)
	if err != nil {
		return api.Outcome{}, err
	}
	held := log.Stored()
	scope := purgeScope{Stream: log.ID.Stream(), At: time.Now().UTC()}
	extent, err := held.Extent(ctx)
	if err != nil {
		return api.Outcome{}, err
	}
	if order.Subject != "" {
		topic, err := geo.ParseTopic(order.Subject)
		if err != nil {
			return api.Outcome{}, fmt.Errorf("%w: %w", api.ErrBadRequest, err)
		}
		scope.Subject = topic
		return svc.erase(ctx, s, log, deletion{ranges: geo.Ranges{extent.Range()}, topic: topic, reason: order.Reason, acceptLoss: order.AcceptLoss, scope: &scope})
	}
	present, err := held.Present(ctx, extent.Range())
	if err != nil {
		return api.Outcome{}, err
	}
	first := order.Before
	if order.Keep != nil {
		first = newest(present, *order.Keep, extent)
	}
	if first > extent.Last+1 {
		return api.Outcome{}, fmt.Errorf("%w: %s ends at %d in %s; offset %d is not there yet", api.ErrRefused, order.Log, extent.Last, log.ID.Origin, first)
	}
	gone := geo.Range{First: extent.First, Last: first - 1}
	op := lifecycle.Operation{Kind: lifecycle.LogPurge, Stream: log, Offsets: present.Intersect(gone), AcceptLoss: order.AcceptLoss}
	if err := svc.Features.Approve(ctx, s, op); err != nil {
		return api.Outcome{}, err
	}
	if err := svc.eraseDelayedOriginals(ctx, s, log, held, op.Offsets); err != nil {
		return api.Outcome{}, err
	}
	scope.Before = first
	if err := scope.record(ctx, s, svc, log); err != nil {
		return api.Outcome{}, err
	}
	return svc.trim(ctx, s, log, held, order.Reason, gone, op.Offsets)
}

// newest returns the first offset of the newest n entries, not counting holes.
func newest(present geo.Ranges, n uint64, extent geo.Extent) geo.Offset {
	first := extent.Last + 1
	for i := len(present) - 1; i >= 0 && n > 0; i-- {
		take := min(n, present[i].Len())
		first, n = present[i].Last+1-geo.Offset(take), n-take
	}
	if n > 0 {
		return extent.First
	}
	return first
}

// trim removes the range gone, which holds the entries present, from the start of the log.
func (svc *Service) trim(ctx context.Context, s lifecycle.Steps, log *logs.Log, held logs.Stored, reason string, gone geo.Range, present geo.Ranges) (api.Outcome, error) {
	first, count := gone.Last+1, present.Len()
	outcome := api.Outcome{Entries: count}
	outcome.Text = fmt.Sprintf("%s begins at offset %d; its replicas follow within a heartbeat", log.ID, first)
	if s.Dry {
		outcome.Text = fmt.Sprintf("%s would begin at offset %d", log.ID, first)
	}
	if gone.Len() == 0 {
		outcome.Text = fmt.Sprintf("%s has no entries before offset %d", log.ID, first)
	}
	err := s.Do(ctx, "remove the oldest entries in every region", count, fmt.Sprintf("offsets %s", gone), func(ctx context.Context, done func(uint64)) error {
		if gone.Len() == 0 {
			return nil
		}
		text := fmt.Sprintf("entries before offset %d of %s are purged%s", first, log.ID, lifecycle.Because(reason))
		log.Events.Record(log.PurgeRecord(gone.Last, text))
		// The purge is announced, so it completes even if the caller disconnects.
		ctx = context.WithoutCancel(ctx)
		err := held.Trim(ctx, first)
		if err == nil {
			done(count)
			svc.Node.Removed(ctx, log)
		}
		return err
	})
	return outcome, err
}
