package broadcast

import (
	"context"
	"errors"
	"time"

	"geomq/broker"
	"geomq/broker/log/logreader"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	// readWindow bounds the bytes that a relay buffers.
	readWindow = 1 << 20
	// minBackoff and maxBackoff bound the wait before a relay reopens its reader.
	minBackoff, maxBackoff = 50 * time.Millisecond, time.Second
	// reportInterval is how long skipped entries are counted before they are logged.
	reportInterval = 5 * time.Second
	// idleAfter is how long a log must have no new entries to count as idle.
	idleAfter = time.Second
)

var errIdle = errors.New("the log is idle")

// relay reads one CommitLog and publishes its new entries. One goroutine owns it.
type relay struct {
	broker    *broker.Broker
	log       *logs.Log
	teamsOnly bool
	filter    filter

	next geo.Offset // where reading resumes; 0 means at the end of the log
	term uint64     // the Raft term for which next is valid

	reportAt time.Time // when the skipped entries are due to be logged; zero if there are none
}

func newRelay(b *broker.Broker, log *logs.Log, teamsOnly bool) *relay {
	r := &relay{broker: b, log: log, teamsOnly: teamsOnly}
	if !log.IsOwn() {
		r.filter.askAge = func(ctx context.Context, offset geo.Offset) (time.Duration, error) {
			return mirror.QueryAge(ctx, log.Querier, log.ID, log.Region, offset)
		}
	}
	return r
}

// run publishes entries until ctx is cancelled.
func (r *relay) run(ctx context.Context) {
	defer func() {
		r.reportSkipped()
		if r.next > 0 {
			r.log.Logger.Info("broadcast stopped", "next_offset", r.next)
		}
	}()
	backoff := sys.Backoff{Min: minBackoff, Max: maxBackoff}
	for {
		opened, err := r.session(ctx)
		if ctx.Err() != nil {
			return
		}
		r.reportSkipped()
		if opened {
			backoff.Reset()
		}
		if errors.Is(err, mirror.ErrNoLog) { // the link has yet to create the replica, so all of its entries will be new
			r.next, r.term = 1, 0
			err = nil
		}
		r.task().Report(ctx, err)
		sys.Sleep(ctx, backoff.Next())
	}
}

func (r *relay) task() sys.Task { return r.log.Task("broadcast to core subscribers") }

// session publishes entries until an error occurs. It reports whether it had opened a reader.
func (r *relay) session(ctx context.Context) (opened bool, err error) {
	stored, err := r.log.Lookup(ctx)
	if err != nil {
		return false, err
	}
	// Leadership is established before the end is read, so that no earlier leader publishes an entry behind that end.
	out, err := broker.NewBroadcaster(r.broker, r.log.ID, r.teamsOnly)
	if err != nil {
		return false, err
	}
	defer out.Close()
	extent, err := stored.Extent(ctx)
	if err != nil {
		return false, err
	}
	if r.next == 0 || r.term != out.Term() || r.next > extent.Last+1 {
		r.next, r.term = extent.Last+1, out.Term()
	}
	reader, err := stored.Checked().OpenReader(ctx, r.next, readWindow)
	if err != nil {
		return false, err
	}
	defer reader.Close()
	r.log.Logger.Info("broadcast started", "next_offset", r.next)
	defer r.task().Connected(ctx)()
	return true, r.forward(ctx, reader, out)
}

// forward publishes the entries of reader until an error occurs.
func (r *relay) forward(ctx context.Context, reader *logreader.Reader, out *broker.Broadcaster) error {
	for {
		entries, err := next(ctx, reader, r.filter.skipped > 0)
		if err != nil {
			return err
		}
		if len(entries) > 0 {
			r.next = entries[len(entries)-1].Offset + 1
			if err := r.publish(ctx, out, entries); err != nil {
				return err
			}
		}
		if r.filter.skipped > 0 && !time.Now().Before(r.reportAt) {
			r.reportSkipped()
		}
	}
}

// next blocks until there are entries. If limited is set, it returns none after idleAfter.
func next(ctx context.Context, reader *logreader.Reader, limited bool) ([]entry.Entry, error) {
	if !limited {
		return reader.Next(ctx)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, idleAfter, errIdle)
	defer cancel()
	entries, err := reader.Next(ctx)
	if errors.Is(err, errIdle) {
		return nil, nil
	}
	return entries, err
}

func (r *relay) publish(ctx context.Context, out *broker.Broadcaster, entries []entry.Entry) error {
	live := r.filter.live(ctx, entries)
	if r.filter.skipped > 0 && r.reportAt.IsZero() {
		r.reportAt = time.Now().Add(reportInterval)
	}
	if len(live) == 0 {
		return nil
	}
	return out.Publish(ctx, live)
}

func (r *relay) reportSkipped() {
	if r.filter.skipped > 0 {
		r.log.Logger.Warn("messages were too old to broadcast to core subscribers; consumers of the log still receive them",
			"skipped", r.filter.skipped, "max_age", MaxAge, "next_offset", r.next)
	}
	r.filter.skipped, r.reportAt = 0, time.Time{}
}
