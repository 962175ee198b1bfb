package client

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/internal/logstream"
	"geomq/internal/sys"
)

const (
	// defaultRediscoverInterval is the default of FollowConfig.Rediscover.
	defaultRediscoverInterval = 2 * time.Second
	// clockMargin is the clock skew between regions that a start by time tolerates. A replica is searched by its own
	// broker's timestamps and then filtered by the origin's.
	clockMargin = time.Minute
	followBatch = 256
	// reconnectDelay is the time between connection attempts.
	reconnectDelay = 200 * time.Millisecond
)

// FollowConfig configures Follow and Consume.
type FollowConfig struct {
	// URL is a comma-separated list of broker or gateway addresses, in one or more regions. They are tried in order for
	// each new connection. Offsets are the same in every region.
	URL string
	// Log is the log to read, from all origins that the region holds, or only from Origins if that is set.
	Log     geo.LogName
	Origins []geo.Region
	// Streams are the exact names of additional streams to read. Log may be empty if they are set.
	Streams []string
	From    Start
	// To, unless it is zero, makes the reader return at a position instead of waiting for new messages.
	To End
	// Cursor resumes from a Received.Cursor. CommitLogs created since then are read from the beginning, or from the time
	// at which the first reader started with FromNew or FromTime.
	Cursor Cursor
	// Once skips messages whose idempotency key was already read from any CommitLog.
	Once bool
	// Filter is a subject, wildcards allowed; empty means every subject.
	Filter string
	// Max is the number of messages after which reading stops; unlimited if 0.
	Max int
	// Rediscover is how often to look for new CommitLogs, 2 s if 0.
	Rediscover time.Duration
	// Logger receives messages about lost connections and failovers. If nil, they are discarded.
	Logger *slog.Logger
	Hooks  Hooks
	// Options are additional connection options.
	Options []nats.Option

	// onIdle, if not nil, is called before the reader blocks. An error stops the reader.
	onIdle func() error
}

// source is one stream that is followed.
type source struct {
	stream  string
	log     geo.LogName
	keys    *keyRules
	origin  geo.Region
	replica bool
	form    *logstream.Form
	last    geo.Offset
	epochs  geo.Epochs
	listed  time.Time // the broker's clock when it reported last
}

// follower is the state of one Follow call across connections. It is owned by the calling goroutine.
type follower struct {
	cfg FollowConfig
	// positions holds the resume position of each stream.
	positions map[string]readPosition
	// from is the start in the streams that have no position yet.
	from geo.Moment
	// ends has the last offset to read in each stream that has not reached cfg.To yet. It is nil without cfg.To.
	ends     map[string]geo.Offset
	started  bool // a region with the requested log was reached
	at       Broker
	picker   addressPicker
	keyRules keyRules
	count    int
	// horizon is nil if deduplication is off.
	horizon             *dedupe.Horizon
	lastCapacityWarning time.Time // when the horizon was last reported to be too small
	// unread are CommitLogs for which the Cursor has a position but no record of the keys that were read.
	unread map[geo.CommitLog]dedupe.Trail

	served   atomic.Bool // a broker has delivered messages since the last check
	waits    bool        // a broker has delivered messages at some time
	refusals int         // consecutive brokers that refused to deliver
}

// readPosition is the resume position in one stream.
type readPosition struct {
	since   time.Time  // messages stored earlier are skipped, until the first that is not
	read    geo.Offset // the last offset read, or the offset before the first one to read
	epoch   uint64     // the epoch of read; 0 if no entry was read there
	exact   bool       // see Position.Exact
	epochs  geo.Epochs // the table as it was last fetched
	checked geo.Offset // the last offset that was read on this connection; epochs covers it
	history history
}

// Consume is like Follow but delivers each idempotency key once. Messages of one origin and queue arrive in order. If a
// producer resent a message in another region after a lost acknowledgement, only the first copy to arrive is delivered.
//
// For exactly-once processing across crashes and failovers, store Received.Cursor atomically with the result of
// processing, and pass it back as FollowConfig.Cursor. Package dedupe describes the limits of deduplication.
func Consume(ctx context.Context, cfg FollowConfig, each func(Received) error) error {
	cfg.Once = true
	return Follow(ctx, cfg, each)
}

// Follow calls each for every message, in offset order within a CommitLog, and waits for new messages, reconnecting
// after outages. CommitLogs created later are read from the beginning, or from the time of FromNew or FromTime. It returns nil after Max messages or at To, the unwrapped
// error of each, ctx's error when ctx ends, or an error that wraps ErrSubject (for the filter), ErrCursor,
// ErrUnreachable, ErrNoLog or ErrWithheld.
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
			done(ignoreStopped(err))
			return err
		})
		why := withheld(err)
		if !final && why != nil {
			final, err = f.rotateAddress(why)
		}
		switch {
		case final:
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		case why == nil:
			if err := f.picker.fail(f.cfg.URL, err); err != nil && !f.started {
				return err
			}
		}
		if err := f.onIdle(); err != nil {
			return err
		}
		logReconnect(f.cfg.Logger, err, "log", string(cfg.Log))
		if !sys.Sleep(ctx, reconnectDelay) {
			return ctx.Err()
		}
	}
}

func newFollower(cfg FollowConfig) (*follower, error) {
	if cfg.Rediscover <= 0 {
		cfg.Rediscover = defaultRediscoverInterval
	}
	cfg.Logger, cfg.Options = withLogger(cfg.Logger, cfg.Options)
	f := &follower{cfg: cfg, positions: map[string]readPosition{}, unread: map[geo.CommitLog]dedupe.Trail{}}
	f.from = geo.MomentAt(cfg.From.since)
	if cfg.Once {
		f.horizon = dedupe.NewHorizon(dedupe.HorizonConfig{})
	}
	return f, f.resume(cfg.Cursor)
}

// onIdle notifies the caller that the reader is about to block.
func (f *follower) onIdle() error {
	if f.cfg.onIdle == nil {
		return nil
	}
	return f.cfg.onIdle()
}

// start returns the initial position in a stream that has not been read yet.
func (f *follower) start(s source) readPosition {
	floor := f.from.Floor(s.stream)
	at := readPosition{read: floor.Offset, since: timeOf(floor.Since)}
	if f.cfg.From.offset > 0 && !f.started && len(f.cfg.Cursor) == 0 {
		at.read = f.cfg.From.offset - 1
	}
	return at
}

// timeOf converts a geo.Floor's Since.
func timeOf(since int64) time.Time {
	if since == 0 {
		return time.Time{}
	}
	return time.Unix(0, since)
}

// readConfig returns the configuration that resumes reading s.
func readConfig(s source, at readPosition, filter string) logstream.ReadConfig {
	cfg := logstream.ReadConfig{Stream: s.stream, Filter: filter, Batch: followBatch}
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
