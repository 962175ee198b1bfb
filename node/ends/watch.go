package ends

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/geo/producers"
)

// Margin is kept between a new epoch and everything known. Beside a note's
// headroom it is what a log may take before its growth is noticed.
const Margin = 50_000

// The ends of open logs are looked at so often that none outruns what its note
// promises. Right after a look the ceiling lies at least 25,000 offsets above a
// log's end (half of the least headroom), and an epoch after a lost tail begins
// Margin, 50,000, behind the ceiling. So 75,000 entries may be acknowledged before
// the next note is on the disk, by a log that was at rest and had never been
// faster than 8,000 entries per second; one that had been has 1.5 s at its highest
// rate instead, and the same margin.
//
// To ask for each log's end costs as much idle as busy. What the whole account has
// taken in is one number, and no log grows by more than it does: while that has
// grown by no more than unseen, no log is asked. The worst case is a log at rest
// that suddenly takes all that a server can, 300,000 entries per second. It may
// have grown by unseen, 3,000, since the last look, and by as much again between
// each of the two looks before, since a look at rest goes by what somebody else saw
// up to 2 s ago. It grows by 30,000 within the pulse that ends with the number
// that gives it away. That leaves 36,000, 120 ms, for this reading, the look and
// the writing of the note. In a cluster, where producers are at other servers too,
// every pulse is a look, and a log's leader reports its end to the others as often, who
// write it down when it comes: 45,000 in between leave 30,000, 100 ms.
const (
	pulse        = 100 * time.Millisecond
	clusterPulse = 150 * time.Millisecond
	// unseen is how many messages the account may take in between two looks.
	unseen = 3_000
	// rest is after how long there is a look anyway, though not at logs that
	// somebody else, as the source of a link does, has looked at in the last two.
	// Sealers go by it.
	rest = time.Second
	// rateSpan is the longest over which a rate is taken: growth that was seen late
	// may have come in a moment. The shortest is a pulse: reports that were held up come together.
	rateSpan = rest / 4
)

// Log is one that takes entries.
type Log struct {
	ID   geo.CommitLog
	Tail *Tail
	// Extent asks the log's broker; Tail.See hears of the answer.
	Extent func(context.Context) (geo.Extent, error)
	// Reported is its end as another broker has just reported it, at ReportedAt. Where that is
	// zero the log is asked.
	Reported   geo.Offset
	ReportedAt time.Time
	// Share tells others what the log's note says, if that is due. It is called after a look,
	// one call at a time, and may take seconds. Nil: there is nobody to tell.
	Share func(context.Context)
}

// Config is what Run needs.
type Config struct {
	// Open lists the logs that are open at this node.
	Open func() []Log
	// TakenIn is how many messages all of them have taken in together since the server
	// started. Nil: nobody can tell, as in a cluster, where clients are at other servers too.
	TakenIn func() (uint64, error)
	// News says that a log was reported to have grown. It may be nil.
	News <-chan struct{}
	// Note writes down where a log ends, and by how much it grows in a second.
	Note func(stream string, end geo.Offset, rate uint64) error
	// Log is told when that fails.
	Log *slog.Logger
}

// errUntold says that nobody counts what all logs take in.
var errUntold = errors.New("other servers take entries in, too")

// Run keeps the notes of open logs ahead of them until ctx ends.
func Run(ctx context.Context, cfg Config) {
	every := pulse
	if cfg.TakenIn == nil {
		every, cfg.TakenIn = clusterPulse, func() (uint64, error) { return 0, errUntold }
	}
	w := watch{cfg: cfg, at: time.Now()}
	defer w.looking.Wait()
	next := time.NewTimer(every)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-cfg.News:
			if all := w.look(ctx, newsDue); !all {
				next.Reset(pulse / 10)
			}
		case <-next.C:
			if why := w.due(cfg.TakenIn()); why != notDue {
				w.look(ctx, why)
			}
			next.Reset(every)
		}
	}
}

// due is why a look is due.
type due int

const (
	notDue due = iota
	restDue
	motionDue
	newsDue // of logs that are reported
)

// watch decides when to look at the ends of logs.
type watch struct {
	cfg     Config
	at      time.Time   // of the last look
	count   uint64      // what had been taken in just before it
	again   atomic.Bool // it saw a log that grew, or not all logs
	failed  atomic.Bool // the last note could not be written
	looking sync.WaitGroup
}

// due tells whether it is time for a look, from what the account has taken in so
// far. What a stream has taken in may not be in it yet, so after a look that saw
// growth there is always another one.
func (w *watch) due(count uint64, err error) due {
	now := time.Now()
	if err == nil && count > w.count+unseen {
		producers.Wrote(now.Sub(w.at))
	}
	why := notDue
	switch again := w.again.Swap(false); {
	case err != nil || again || count < w.count || count-w.count > unseen:
		why = motionDue
	case now.Sub(w.at) >= rest:
		why = restDue
	default:
		return notDue
	}
	w.at, w.count = now, count
	return why
}

// look writes down where the open logs end. A log whose broker does not answer
// keeps nobody waiting: it is passed over until that question is through, and all is false.
func (w *watch) look(ctx context.Context, why due) (all bool) {
	all = true
	for _, l := range w.cfg.Open() {
		if extent, ok := l.Tail.Lately(); ok && why == restDue {
			w.tell(w.note(l, extent.Last, time.Now()))
			continue
		}
		if why == newsDue && l.ReportedAt.IsZero() {
			continue
		}
		if !l.Tail.busy.CompareAndSwap(false, true) {
			w.again.Store(true)
			all = false
			continue
		}
		w.looking.Go(func() {
			defer l.Tail.busy.Store(false)
			if !l.ReportedAt.IsZero() {
				w.tell(w.note(l, l.Reported, l.ReportedAt))
				return
			}
			extent, err := l.Extent(ctx)
			if err != nil {
				w.again.Store(true)
				return
			}
			w.tell(w.note(l, extent.Last, time.Now()))
			w.share(ctx, l)
		})
	}
	return all
}

// share has others told, while the log is looked at all the same.
func (w *watch) share(ctx context.Context, l Log) {
	if l.Share == nil || !l.Tail.sharing.CompareAndSwap(false, true) {
		return
	}
	w.looking.Go(func() {
		defer l.Tail.sharing.Store(false)
		l.Share(ctx)
	})
}

func (w *watch) note(l Log, end geo.Offset, at time.Time) error {
	grown, rate := l.Tail.note(end, at)
	if grown > unseen {
		w.again.Store(true)
	}
	return w.cfg.Note(l.ID.Stream(), end, rate)
}

func (w *watch) tell(err error) {
	if was := w.failed.Swap(err != nil); err != nil && !was {
		w.cfg.Log.Error("could not write down how far a log is; after a power cut more of its offsets may be in doubt", "error", err)
	}
}
