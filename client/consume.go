package client

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/client/internal/form"
	"geomq/client/internal/ordered"
	"geomq/dedupe"
	"geomq/geo"
)

const (
	// rediscover is how often Follow looks for new CommitLogs by default.
	rediscover = 2 * time.Second
	// clockMargin is how far apart the clocks of two regions may be for a
	// start by time to miss nothing: a replica is searched by its own broker's
	// time, then filtered by the origin's.
	clockMargin = time.Minute
	followBatch = 256
	// sessionPause is the time between two tries to reach a region.
	sessionPause = 200 * time.Millisecond
)

// FollowConfig says what to follow.
type FollowConfig struct {
	// URL is the address of a broker or gateway, or several parted by commas: of
	// one region or of many. They are tried in their order whenever a connection
	// has to be opened; offsets mean the same everywhere.
	URL string
	// Log is followed with every origin's CommitLog that the region holds, or
	// those of Origins alone where that is set.
	Log     geo.LogName
	Origins []geo.Region
	// Streams are followed besides, or alone where Log is empty, by their exact
	// names.
	Streams []string
	From    Start
	// Cursor goes on where Received.Cursor was taken. CommitLogs that have appeared
	// since are read from their beginning.
	Cursor Cursor
	// Once leaves out entries whose key was read before, in whatever CommitLog.
	Once bool
	// Filter is a subject, wildcards allowed; empty means every subject.
	Filter string
	// Max ends the following after so many entries; 0 never does.
	Max int
	// Rediscover is how often to look for new CommitLogs, 2 s if 0.
	Rediscover time.Duration
	// Logger is told when a region is lost and where reading goes on; nil is silent.
	Logger *slog.Logger
	Hooks  Hooks
	// Options are added to the connection's.
	Options []nats.Option

	// rest, if it isn't nil, is called before anything is waited for. Its error ends the following.
	rest func() error
}

// source is one stream that is followed.
type source struct {
	stream  string
	log     geo.LogName
	keys    *keyRules
	origin  geo.Region
	replica bool
	form    *form.Stream
	last    geo.Offset
	epochs  geo.Epochs
}

// follower is what one Follow knows over all of its connections. It belongs to
// the goroutine that called Follow.
type follower struct {
	cfg FollowConfig
	// places says for each stream where to go on.
	places   map[string]place
	began    bool // a region was reached and holds what is wanted
	at       Broker
	picker   addressPicker
	keyRules keyRules
	count    int
	// horizon is nil where everything is wanted.
	horizon *dedupe.Horizon
	unsure  time.Time // when it was last said that there is too little room
	// unread are CommitLogs of which a Cursor says how far they were read, and
	// not what was in them.
	unread map[geo.CommitLog]dedupe.Trail

	served   atomic.Bool // a broker gave entries out since it was looked at last
	waits    bool        // one has done so before
	refusals int         // how many did not, one after the other
}

// place is where the reading of one stream goes on.
type place struct {
	since   time.Time  // what was stored before is of no interest
	read    geo.Offset // the last offset that was read, or the one in front of the first to be read
	epoch   uint64     // the epoch of read; 0 if no entry was read there
	exact   bool       // see Position.Exact
	epochs  geo.Epochs // the table as it was last fetched
	checked geo.Offset // the last offset that was read on this connection; epochs covers it
}

// Consume is how a program takes in a log: as Follow does, every key once. The
// entries of one origin and queue come in their order. A producer that lost its
// acknowledgement may have sent a message again in another region; whichever copy
// comes first is the one that is handed over.
//
// Whoever saves Received.Cursor together with what it has done with the entry,
// and gives it back as FollowConfig.Cursor, works on each key exactly once,
// through crashes and moves to another region. Package dedupe says what can't be
// recognised.
func Consume(ctx context.Context, cfg FollowConfig, each func(Received) error) error {
	cfg.Once = true
	return Follow(ctx, cfg, each)
}

// Follow hands each entry to each, in the order of offsets within a CommitLog,
// and goes on as entries come, through outages of the broker. CommitLogs that
// appear later are followed from their beginning. It returns nil after Max
// entries, the error of each as it is, ctx's error when ctx ends, or one that
// wraps ErrSubject (for the filter), ErrCursor, ErrUnreachable, ErrNoLog or ErrWithheld.
func Follow(ctx context.Context, cfg FollowConfig, each func(Received) error) error {
	if err := checkFilter(cfg.Filter); err != nil {
		return err
	}
	f, err := newFollower(cfg)
	if err != nil {
		return err
	}
	for {
		final, err := f.session(ctx, func(r Received) error {
			done := cfg.Hooks.receive(ctx, &r)
			err := each(r)
			done(unlessLeft(err))
			return err
		})
		why := withheld(err)
		if !final && why != nil {
			final, err = f.elsewhere(why)
		}
		switch {
		case final:
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		case why == nil:
			if err := f.picker.fail(f.cfg.URL, err); err != nil && !f.began {
				return err
			}
		}
		if err := f.rest(); err != nil {
			return err
		}
		noteLoss(f.cfg.Logger, err, "log", string(cfg.Log))
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(sessionPause):
		}
	}
}

func newFollower(cfg FollowConfig) (*follower, error) {
	if cfg.Rediscover <= 0 {
		cfg.Rediscover = rediscover
	}
	cfg.Logger, cfg.Options = logging(cfg.Logger, cfg.Options)
	f := &follower{cfg: cfg, places: map[string]place{}, unread: map[geo.CommitLog]dedupe.Trail{}}
	if cfg.Once {
		f.horizon = dedupe.NewHorizon(dedupe.HorizonConfig{})
	}
	return f, f.resume(cfg.Cursor)
}

// rest tells the caller that something is waited for.
func (f *follower) rest() error {
	if f.cfg.rest == nil {
		return nil
	}
	return f.cfg.rest()
}

// start is where to begin with a stream that nothing was read of yet.
func (f *follower) start(s source) place {
	from := f.cfg.From
	switch {
	case f.began: // it has appeared since
		return place{}
	case !from.since.IsZero():
		return place{since: from.since}
	case len(f.cfg.Cursor) > 0:
		return place{}
	case from.new:
		return place{read: s.last}
	}
	return place{read: max(from.offset, 1) - 1}
}

// readConfig settles where the reading of s goes on.
func readConfig(s source, at place, filter string) ordered.Config {
	cfg := ordered.Config{Stream: s.stream, Filter: filter, Batch: followBatch}
	switch {
	case at.read > 0 || at.since.IsZero():
		cfg.Start = at.read + 1
	case s.replica:
		cfg.Since = at.since.Add(-clockMargin)
	default:
		cfg.Since = at.since
	}
	return cfg
}
