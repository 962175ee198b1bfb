package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/internal/sys"
)

// Margin is the number of offsets between a new epoch and the highest known offset. In addition to a checkpoint's
// headroom, it is how much a log may grow before the growth is detected.
const Margin = 50_000

// A log with one copy assigns no offset beyond its checkpoint (Checkpoints.Limit), so a late poll only delays its producers. A replicated
// log cannot wait for the checkpoints of all its brokers, and relies on the polls.
//
// Open logs are polled often enough that none reaches that limit. Right after a poll, the ceiling is at least
// 25,000 offsets above a log's end (half of the minimum headroom), and an epoch after a lost tail starts Margin
// (50,000) above the ceiling. So a log that was idle and never exceeded 8,000 entries/s may acknowledge 75,000 entries
// before the next checkpoint is on disk. A faster log has 1.5 s at its peak rate instead, plus the same margin.
//
// Polling each log costs as much when idle as when busy. The account's total message count is a single number that
// bounds the growth of every log, so no log is polled while it has grown by at most maxUnpolled. Take an
// idle log that suddenly receives 300,000 entries/s. It may have grown by maxUnpolled (3,000)
// since the last poll, and by as much before each of the two earlier polls, because an idle poll uses an observation up
// to 2 s old. It grows by 30,000 in the pollInterval that reveals the growth. That leaves 36,000 entries, or 120 ms,
// for reading the count, polling, and writing the checkpoint. In a cluster, where producers also connect to other
// servers, every tick is a poll, and a log's leader reports its end at the same interval to the others, which
// checkpoint it on arrival: 45,000 entries per interval leave 30,000, or 100 ms.
const (
	pollInterval        = 100 * time.Millisecond
	clusterPollInterval = 150 * time.Millisecond
	// maxUnpolled is how many messages the account may receive between two polls.
	maxUnpolled = 3_000
	// idleInterval is the maximum time between polls. An idle poll skips logs that another component, such as a link's
	// source, has observed within two intervals. Sealers rely on it.
	idleInterval = time.Second
	// rateSpan is the longest period over which a rate is computed, because growth that was detected late may have been
	// a burst. The shortest is pollInterval, because delayed reports arrive together.
	rateSpan = idleInterval / 4
)

// WatchedLog is a log that accepts writes.
type WatchedLog struct {
	ID   geo.CommitLog
	Tail *Tail
	// Extent queries the log's broker and passes the result to Tail.Observe.
	Extent func(context.Context) (geo.Extent, error)
	// Written returns a channel that is closed at the log's next write, or nil if that cannot be observed. It may be nil.
	Written func() <-chan struct{}
	// Reported is the last offset that another broker reported at ReportedAt. If ReportedAt is zero, the log is polled.
	Reported   geo.Offset
	ReportedAt time.Time
	// Share sends the log's checkpoint to others, if that is due. It is called after a poll, one call at a time, and
	// may take seconds. It may be nil.
	Share func(context.Context)
}

// WatchConfig configures WatchTails.
type WatchConfig struct {
	// Open lists the logs that are open at this node.
	Open func() []WatchedLog
	// MessageCount returns the total number of messages that the logs have received since the server started. It is nil
	// if that is unknown, as in a cluster, where clients also connect to other servers.
	MessageCount func() (uint64, error)
	// Updates signals that a log was reported to have grown. It may be nil.
	Updates <-chan struct{}
	// Checkpoint records a log's last offset and its growth per second.
	Checkpoint func(stream string, end geo.Offset, rate uint64) error
}

// errNoCount indicates that no total message count is available.
var errNoCount = errors.New("other servers also accept messages")

// WatchTails keeps the checkpoints of open logs ahead of their ends until ctx is cancelled.
func WatchTails(ctx context.Context, cfg WatchConfig) {
	every := pollInterval
	if cfg.MessageCount == nil {
		every, cfg.MessageCount = clusterPollInterval, func() (uint64, error) { return 0, errNoCount }
	}
	w := watch{cfg: cfg, at: time.Now()}
	defer w.polls.Wait()
	next := time.NewTimer(every)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-cfg.Updates:
			if all := w.poll(ctx, updateDue); !all {
				next.Reset(pollInterval / 10)
			}
		case <-next.C:
			if why := w.due(cfg.MessageCount()); why != notDue {
				w.poll(ctx, why)
			}
			next.Reset(sys.UntilTick(every))
		}
	}
}

// due is the reason for a poll.
type due int

const (
	notDue due = iota
	idleDue
	growthDue
	updateDue // only for reported logs
)

// watch decides when to poll the logs.
type watch struct {
	cfg   WatchConfig
	at    time.Time   // of the last poll
	count uint64      // the message count just before it
	again atomic.Bool // the last poll saw growth or missed a log
	polls sync.WaitGroup
}

// due decides from the account's message count whether to poll. A counted message may not be stored yet, so a poll that
// saw growth is always followed by another.
func (w *watch) due(count uint64, err error) due {
	now := time.Now()
	if err == nil && count > w.count+maxUnpolled {
		sys.NoteProducerWrite(now.Sub(w.at))
	}
	why := notDue
	switch again := w.again.Swap(false); {
	case err != nil || again || count < w.count || count-w.count > maxUnpolled:
		why = growthDue
	case now.Sub(w.at) >= idleInterval:
		why = idleDue
	default:
		return notDue
	}
	w.at, w.count = now, count
	return why
}

// poll checkpoints the last offsets of the open logs. A log whose previous query is still in flight is skipped, and all
// is then false.
func (w *watch) poll(ctx context.Context, why due) (all bool) {
	all = true
	var failed error
	for _, l := range w.cfg.Open() {
		if err := l.Tail.failure.Load(); err != nil {
			failed = *err
		}
		if extent, ok := l.Tail.Recent(); ok && why == idleDue {
			w.checkpoint(l, extent.Last, time.Now())
			continue
		}
		if why == updateDue && l.ReportedAt.IsZero() {
			continue
		}
		if l.Tail.unchanged(&l) {
			continue
		}
		if !l.Tail.busy.CompareAndSwap(false, true) {
			w.again.Store(true)
			all = false
			continue
		}
		w.startPoll(ctx, l)
	}
	sys.Task{Name: "checkpoint a log's last offset"}.Report(ctx, failed)
	return all
}

// startPoll checkpoints a log in the background. The caller must have marked its Tail as busy.
func (w *watch) startPoll(ctx context.Context, l WatchedLog) {
	w.polls.Go(func() {
		defer l.Tail.busy.Store(false)
		if !l.ReportedAt.IsZero() {
			w.checkpoint(l, l.Reported, l.ReportedAt)
			return
		}
		var written <-chan struct{}
		if l.Written != nil {
			written = l.Written() // first, so that no write is missed
		}
		extent, err := l.Extent(ctx)
		if err != nil {
			w.again.Store(true)
			return
		}
		w.checkpoint(l, extent.Last, time.Now())
		l.Tail.setWritten(written)
		w.share(ctx, l)
	})
}

// share calls l.Share in the background, so that polling continues.
func (w *watch) share(ctx context.Context, l WatchedLog) {
	if l.Share == nil || !l.Tail.sharing.CompareAndSwap(false, true) {
		return
	}
	w.polls.Go(func() {
		defer l.Tail.sharing.Store(false)
		l.Share(ctx)
	})
}

func (w *watch) checkpoint(l WatchedLog, end geo.Offset, at time.Time) {
	grown, rate := l.Tail.growth(end, at)
	if grown > maxUnpolled {
		w.again.Store(true)
	}
	if err := w.cfg.Checkpoint(l.ID.Stream(), end, rate); err != nil {
		failure := fmt.Errorf("%s: %w", l.ID, err)
		l.Tail.failure.Store(&failure)
		return
	}
	l.Tail.failure.Store(nil)
}
