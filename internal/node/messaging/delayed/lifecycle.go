package delayed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/peers"
	"geomq/internal/sys"
)

const (
	// dueSoonWindow is how close to its due time a message must be for an operation to wait for it. A message that
	// is overdue by more than this is stuck, so the wait is bounded.
	dueSoonWindow = 30 * time.Second
	// commitGrace is how long an assessment lets open transactions finish.
	commitGrace = 5 * time.Second
	// backlogTimeout bounds one attempt to count a backlog.
	backlogTimeout = 5 * time.Second
)

// AdminDialer connects to the admin API of another node in a region.
type AdminDialer interface {
	Holder(context.Context, geo.Region) (*peers.Client, error)
}

// Lifecycle implements lifecycle.Feature for delayed messages, or for transactions if Transactions is set.
type Lifecycle struct {
	Scheduler    *Scheduler
	Peers        AdminDialer
	Transactions bool
}

// Name implements lifecycle.Feature.
func (l Lifecycle) Name() string {
	if l.Transactions {
		return "transactions"
	}
	return "delayed-messages"
}

// HandOver implements lifecycle.Feature. The region that takes over reads everything from its replicas.
func (Lifecycle) HandOver(context.Context) error { return nil }

// Recovery implements lifecycle.Feature.
func (Lifecycle) Recovery(log *logs.Log) string {
	if _, is := log.Config.Awaited(); !is {
		return ""
	}
	return "the schedule is read again from " + log.ID.Stream()
}

// Assess implements lifecycle.Feature.
func (l Lifecycle) Assess(ctx context.Context, op lifecycle.Operation) (all []lifecycle.Consequence, err error) {
	if name := op.Log.DelayedLog(); !l.Transactions && slices.Contains(op.Stored, name) {
		all = append(all, lifecycle.Noticef("%s stays, and is delivered into any new log %s with the option later; to delete it: geomq log remove %[1]s --region %[3]s", name, op.Log, op.Region))
	}
	if op.Kind == lifecycle.RegionAdd && slices.Contains(l.Scheduler.Membership.Gone(), op.Region) && slices.ContainsFunc(l.Scheduler.Workers.Logs(), func(log *logs.Log) bool { return log.Config.Later > 0 }) {
		all = append(all, lifecycle.Noticef("any that were pending when %s was removed resume, even if their loss was accepted", op.Region))
	}
	for _, log := range l.Scheduler.Workers.Logs() {
		target, is := log.Config.Awaited()
		if !is {
			continue
		}
		coversTarget := log.ID.Origin == op.Region && target == op.Log
		if !op.Covers(log.ID) && !coversTarget {
			continue
		}
		var found []lifecycle.Consequence
		switch {
		case op.Abandons():
			found, err = l.assessAbandoned(ctx, log)
		case op.Kind == lifecycle.LogRetire:
			found, err = l.assessRetired(ctx, log)
		case op.Stream != nil:
			found, err = l.assessDeleted(ctx, op)
		}
		if err != nil {
			return all, fmt.Errorf("%s: %w", log.ID, err)
		}
		all = append(all, found...)
	}
	for _, log := range op.Remote {
		if log.Later > 0 {
			return all, lifecycle.NoReplica(log)
		}
	}
	return all, nil
}

func (l Lifecycle) assessAbandoned(ctx context.Context, log *logs.Log) (all []lifecycle.Consequence, err error) {
	add := func(severity lifecycle.Severity, count int, format string) {
		if count > 0 {
			all = append(all, lifecycle.Consequence{Severity: severity, Text: fmt.Sprintf(format, count, log.ID), Remedy: "see geomq delayed ls " + log.ID.Stream()})
		}
	}
	now, err := l.regionBacklog(ctx, log)
	if !l.Transactions {
		add(lifecycle.Loss, now.Delayed, "%d in %s will not be delivered")
		add(lifecycle.Pending, now.DueSoon, "%d in %s due within "+dueSoonWindow.String())
		return all, err
	}
	// A busy region always has open transactions. They are only a loss if one outlasts the grace period.
	severity := lifecycle.Pending
	through := now.Through
	deadline := time.Now().Add(commitGrace)
	for err == nil && now.Transactions > 0 && now.OldestTransaction <= through {
		if time.Now().After(deadline) || !sys.Sleep(ctx, lifecycle.PollInterval) {
			severity = lifecycle.Loss
			break
		}
		now, err = l.regionBacklog(ctx, log)
	}
	add(severity, now.Transactions, "%d open in %s cannot be committed afterwards")
	return all, err
}

func (l Lifecycle) assessRetired(ctx context.Context, log *logs.Log) ([]lifecycle.Consequence, error) {
	now, err := l.regionBacklog(ctx, log)
	count := now.Delayed + now.DueSoon
	if l.Transactions {
		count = now.Transactions
	}
	if count == 0 {
		return nil, err
	}
	return []lifecycle.Consequence{lifecycle.Noticef("warning: %d in %s will only be delivered after --undo; see geomq delayed ls %[2]s", count, log.ID)}, nil
}

// assessDeleted protects entries of a log of delayed messages. Deleting selected messages is how they are erased, but
// a purge by position also removes messages that nobody selected, and without its outcome record a message is sent again.
func (l Lifecycle) assessDeleted(ctx context.Context, op lifecycle.Operation) ([]lifecycle.Consequence, error) {
	loss := lifecycle.Consequence{Severity: lifecycle.Loss, Remedy: "remove messages with geomq delayed drop, or log purge --subject"}
	for _, r := range op.Offsets {
		for e, err := range logs.Entries(ctx, op.Stream.Stored(), r) {
			if err != nil {
				return nil, err
			}
			switch _, isMessage := schedule.Subject(string(e.Subject)); {
			case op.Kind == lifecycle.LogPurge:
				loss.Text = "purged messages are never delivered, and those whose outcome is purged may be delivered again"
			case !isMessage:
				loss.Text = fmt.Sprintf("offset %d records the state of messages, which may be delivered again even if they were dropped", e.Offset)
			default:
				continue
			}
			return []lifecycle.Consequence{loss}, nil
		}
	}
	return nil, nil
}

// regionBacklog asks whichever node of the local region leads the log.
func (l Lifecycle) regionBacklog(ctx context.Context, log *logs.Log) (api.LaterBacklog, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*backlogTimeout)
	defer cancel()
	backlog, err := l.LaterBacklog(ctx, log.ID.Stream())
	if !errors.Is(err, api.ErrElsewhere) {
		return backlog, err
	}
	peer, err := l.Peers.Holder(ctx, log.Region)
	if err != nil {
		return backlog, fmt.Errorf("no reachable node of %s leads the log; try again", log.Region)
	}
	defer peer.Close()
	return peer.LaterBacklog(ctx, log.ID.Stream())
}

// LaterBacklog implements api.CountDelayed.
func (l Lifecycle) LaterBacklog(ctx context.Context, stream string) (backlog api.LaterBacklog, err error) {
	all := l.Scheduler.Workers.Logs()
	at := slices.IndexFunc(all, func(log *logs.Log) bool {
		_, is := log.Config.Awaited()
		return is && log.ID.Stream() == stream
	})
	if at < 0 {
		return backlog, fmt.Errorf("%w: %q is not a log of delayed messages in this region; see geomq log ls", api.ErrNotFound, stream)
	}
	log := all[at]
	w := l.Scheduler.of(log.ID.Log)
	if w == nil {
		return backlog, fmt.Errorf("%w: this node does not lead %s", api.ErrElsewhere, log.ID.Log)
	}
	// A retirement ends with this count, so no message may be accepted after it.
	reading, stop := context.WithTimeout(ctx, decideTimeout)
	_ = w.readTarget(reading) // watchTarget retries
	stop()
	ctx, cancel := context.WithTimeout(ctx, backlogTimeout)
	defer cancel()
	held, extent, err := lifecycle.Lookup(ctx, log)
	if err != nil || extent.Entries == 0 {
		return backlog, err
	}
	deleted := w.deleted(ctx, log.ID.Origin)
	for {
		backlog = countBacklog(w, log.ID.Origin, deleted)
		unread := geo.Range{First: geo.Offset(backlog.Through) + 1, Last: extent.Last}
		if unread.First > unread.Last {
			return backlog, nil
		}
		if present, err := held.Present(ctx, unread); err == nil && len(present) == 0 {
			return backlog, nil
		}
		if !sys.Sleep(ctx, lifecycle.PollInterval) {
			return api.LaterBacklog{}, fmt.Errorf("%w: offsets %s have not been read yet; try again", api.ErrNotReady, unread)
		}
	}
}

func countBacklog(w *logWorker, origin geo.Region, deleted geo.Ranges) api.LaterBacklog {
	w.mu.Lock()
	defer w.mu.Unlock()
	backlog, now := api.LaterBacklog{Through: uint64(w.machine.Read(origin))}, time.Now()
	for m := range w.machine.All(origin) {
		switch {
		case deleted.Contains(m.Offset):
		case m.Half:
			backlog.Transactions++
			if backlog.Transactions == 1 || uint64(m.Offset) < backlog.OldestTransaction {
				backlog.OldestTransaction = uint64(m.Offset)
			}
		case m.Due.Sub(now).Abs() <= dueSoonWindow:
			backlog.DueSoon++
		default:
			backlog.Delayed++
		}
	}
	return backlog
}
