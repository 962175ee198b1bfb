package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/client/internal/form"
	"geomq/geo"
	"geomq/geo/filter"
	"geomq/geo/group"
	"geomq/geo/sleep"
)

const (
	// ackPatience is how long an acknowledgement is tried to be brought home. The entry
	// may have been delivered elsewhere by then.
	ackPatience = 5 * time.Second
	// groupPatience is how long a group may take to be known in a region after it was
	// made in another one.
	groupPatience = 2 * time.Second
	// finish is how long work may go on by default when its program ends: 5 s less than
	// Kubernetes waits before it kills.
	finish = 25 * time.Second
)

// WorkConfig says for which consumer group to work.
type WorkConfig struct {
	// URL is that of FollowConfig: of one region or of many.
	URL string
	// Group is the name of the consumer group.
	Group string
	// Create, if not nil, makes Work create the group in all regions when it starts, or update the group's settings.
	// Settings made by an operator are never changed. If a group of another log has the name Group, the new group's name is
	// Group, a hyphen and the log's name. A team needs the right create_groups.
	Create *GroupConfig
	// Filter is a condition on headers in the syntax of package geomq/geo/filter, such as "total > 5"; empty matches all
	// messages. A message that does not match is acknowledged for the whole group, so all members need the same Filter.
	Filter string
	// Stay disables failback: after a failover the member stays at its address until that connection ends.
	Stay bool
	// AtOnce is how many entries or batches of each CommitLog are worked on at the same time. If
	// it is 0, that is 1 for Work, and one for each processor for WorkBatches. Only with 1, and no
	// other members, do they come in the order of their offsets; in a group that is --ordered always.
	AtOnce int
	// Finish is how long what is under way may go on when Work is told to end: only then
	// is its context cancelled. It is 25 s if 0; a negative one cancels at once.
	Finish time.Duration
	// Rediscover is how often to look for new CommitLogs of the group, 10 s if 0.
	Rediscover time.Duration
	// Logger is told when a region is lost and where work goes on; nil is silent.
	Logger *slog.Logger
	Hooks  Hooks
	// Options are added to the connection's.
	Options []nats.Option
}

// Work makes the program a member of a consumer group, until ctx ends: do is called with
// entries of all its CommitLogs, from several goroutines. When do returns nil the entry is
// done, for all regions. After an error it comes again, here or elsewhere, when the group's
// back-off or --ack-wait is over; a group with --max-deliver gives it up in the end. While
// do runs it may take its time: nobody else gets the entry. An error of RetryAfter or DeadLetter
// says by itself what becomes of the entry.
//
// When the broker goes away Work goes on at the next address. An entry comes twice if its
// acknowledgement was not known elsewhere when a region was lost, a second or less; one
// that this program did itself, and could not acknowledge, is not worked on again.
//
// Work fails back to an earlier address of the URL 3 to 5 s after that address's region has recovered. Calls of do that
// are running finish, and their messages are acknowledged on the old connection.
//
// When ctx ends Work takes no new entries, waits until do has returned, for which it has
// the time of WorkConfig.Finish, and acknowledges what was done. What is broken off then
// goes to another member at once, and doesn't count for --max-deliver. What a member had
// that was killed does: JetStream counts each delivery. So let whoever stops the program
// wait for longer than Finish. Work returns ctx's error then; before that, only one that wraps ErrUnreachable (every address
// failed), ErrNoGroup, ErrCreateGroup, ErrFilter or ErrDenied, if it could not begin.
func Work(ctx context.Context, cfg WorkConfig, do func(context.Context, Received) error) error {
	cfg.AtOnce = max(cfg.AtOnce, 1)
	return WorkBatches(ctx, cfg, 1, func(_ context.Context, one []Received) error { return do(one[0].Context(), one[0]) })
}

// WorkBatches is Work for who has one transaction for many entries, and works on as many batches at once as the machine has
// processors. A batch is what waits in one CommitLog, most entries at most; nothing is waited for to fill it.
//
// When do returns nil, all of the batch is done. An error of RetryAfter counts for all of it, too. After any other error do
// is called for each of its entries alone, so that one that is bad takes no others with it: so do must leave nothing
// of a batch behind when it fails.
func WorkBatches(ctx context.Context, cfg WorkConfig, most int, do func(context.Context, []Received) error) error {
	condition, err := parseFilter(cfg.Filter)
	if err != nil {
		return err
	}
	if cfg.Create != nil {
		if err := cfg.Create.validate(cfg.Group); err != nil {
			return fmt.Errorf("%w %s: %w", ErrCreateGroup, cfg.Group, err)
		}
	}
	if cfg.AtOnce <= 0 {
		cfg.AtOnce = runtime.GOMAXPROCS(0)
	}
	cfg.Rediscover = cmp.Or(cfg.Rediscover, 10*time.Second)
	cfg.Finish = cmp.Or(cfg.Finish, finish)
	most = min(max(most, 1), group.MostAckPending)
	cfg.Logger, cfg.Options = logging(cfg.Logger, cfg.Options)
	cfg.Options = append(cfg.Options, nats.SyncQueueLen(most+64)) // a batch and late answers; else each member has half a megabyte
	working, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	defer context.AfterFunc(ctx, func() {
		if sleep.For(working, cfg.Finish) {
			stop()
		}
	})()
	w := &worker{cfg: cfg, filter: condition, do: do, most: most, working: working, start: time.Now(), deeds: map[spot]*deed{}}
	defer w.members.Wait()
	for {
		nc, err := w.picker.connect(ctx, w.cfg.URL, w.connectionName(), w.cfg.Options)
		for err == nil { // a session ends without an error only to fail back
			nc, err = w.session(ctx, nc)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := w.picker.fail(w.cfg.URL, err); err != nil && !w.began {
			return err
		}
		noteLoss(cfg.Logger, err, "group", cfg.Group)
		sleep.For(ctx, sessionPause)
	}
}

// parseFilter returns nil for an empty condition.
func parseFilter(condition string) (*filter.Filter, error) {
	if condition == "" {
		return nil, nil
	}
	f, err := filter.Parse(condition)
	if err != nil {
		return nil, fmt.Errorf("%w %q: %w", ErrFilter, condition, err)
	}
	return f, nil
}

// worker is what one Work knows over all of its connections.
type worker struct {
	cfg      WorkConfig
	do       func(context.Context, []Received) error
	most     int            // entries in a batch
	filter   *filter.Filter // nil matches all messages
	keyRules keyRules
	// working is what do runs under: it goes on when a connection is lost, and for a while
	// when Work ends.
	working context.Context
	start   time.Time
	began   bool // a region was reached and has the group
	at      Broker
	picker  addressPicker
	members sync.WaitGroup

	mu sync.Mutex
	// deeds are entries that are being worked on, and those that were and whose
	// acknowledgement was never confirmed. They may come again, by another connection.
	deeds map[spot]*deed
}

// deed is the work on one entry.
type deed struct {
	over chan struct{} // closed once err is set
	err  error
}

// spot is where an entry stands.
type spot struct {
	stream string
	offset geo.Offset
}

// shift is the work over one connection, which is never opened again by itself: see session.
type shift struct {
	*worker
	js     jetstream.JetStream
	joined map[string]bool // streams
	listed []string        // the streams that the last join searched
	// active counts the members that use this connection.
	active sync.WaitGroup
	// draining is set at a failback. Members then finish their current fetch and batch, and exit.
	draining atomic.Bool
}

func (w *worker) connectionName() string { return "geomq group " + w.cfg.Group }

// session works over nc and closes it. It returns an error when nc is lost or ctx ends, or the next connection at a
// failback. In that case nc drains in the background, so that a slow call of do does not leave the home region without members.
func (w *worker) session(ctx context.Context, nc *nats.Conn) (next *nats.Conn, err error) {
	js, err := jetstream.New(nc)
	if err != nil {
		nc.Close()
		return nil, err
	}
	if w.began {
		w.cfg.Logger.Info("work goes on", "group", w.cfg.Group, "address", addressOf(nc))
	}
	w.at = w.cfg.Hooks.move(w.at, brokerOf(nc))
	s := &shift{worker: w, js: js, joined: map[string]bool{}}
	inner, cancel := context.WithCancel(ctx)
	target, err := s.serve(inner)
	if target != nil {
		s.draining.Store(true)
		next, w.picker.current = target.nc, target.address
	} else {
		cancel()
	}
	w.members.Go(func() {
		s.active.Wait() // members acknowledge their last batch
		cancel()
		nc.Close()
	})
	return next, err
}

// serve starts members for the group's CommitLogs as they appear. It returns either a failback target or an error.
func (s *shift) serve(ctx context.Context) (*failbackTarget, error) {
	if s.cfg.Create != nil {
		name, err := createGroup(ctx, s.js, s.cfg.Group, s.cfg.Create)
		if err != nil {
			return nil, err
		}
		// Only once: after a failover, an old instance of the program must not undo the settings of a newer one.
		s.cfg.Group, s.cfg.Create, s.start = name, nil, time.Now()
	}
	nc := s.js.Conn()
	failback, stop := s.watchPreferred(ctx, s.picker.current)
	defer stop()
	for closed := nc.StatusChanged(nats.CLOSED); !nc.IsClosed(); {
		if err := s.join(ctx); err != nil && (len(s.joined) == 0 || nc.IsClosed()) {
			return nil, err
		}
		if !s.began && time.Since(s.start) < groupPatience && sleep.For(ctx, sessionPause) {
			continue
		}
		if !s.began {
			if err := s.joinOrFail(ctx); err != nil {
				return nil, err
			}
		}
		s.picker.served()
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case target := <-failback:
			return target, nil
		case <-closed:
		case <-time.After(s.cfg.Rediscover):
		}
	}
	return nil, lostFrom(nc)
}

// joinOrFail is the last attempt to find the group. It fails with ErrNoGroup only if it could search every log.
func (s *shift) joinOrFail(ctx context.Context) error {
	logs, err := listLogNames(ctx, s.js) // first, or a log that is created meanwhile would seem unavailable
	if err != nil {
		return err
	}
	if err := s.join(ctx); err != nil || s.began {
		return err
	}
	for _, log := range logs {
		if !slices.Contains(s.listed, log.Stream()) {
			return fmt.Errorf("look for the group %s: %s is unavailable", s.cfg.Group, log)
		}
	}
	return fmt.Errorf("%w is named %s in this region: geomq group ls shows those that there are", ErrNoGroup, s.cfg.Group)
}

// join begins to work on the CommitLogs of the group that are new.
func (s *shift) join(ctx context.Context) error {
	all, err := listStreams(ctx, s.js)
	s.keyRules.update(all)
	s.listed = nil
	for _, info := range all {
		name := info.Config.Name
		s.listed = append(s.listed, name)
		id, err := geo.ParseCommitLog(name)
		if err != nil || s.joined[name] {
			continue
		}
		consumer, err := s.js.Consumer(ctx, name, s.cfg.Group)
		if errors.Is(err, jetstream.ErrConsumerNotFound) {
			continue
		}
		if errors.Is(err, jetstream.ErrInvalidConsumerName) {
			return fmt.Errorf("%w can be named %q; set WorkConfig.Group to one that geomq group ls shows", ErrNoGroup, s.cfg.Group)
		}
		if err != nil {
			return fmt.Errorf("look for the group %s at %s: %w", s.cfg.Group, id, denied(s.js.Conn(), "$JS.API", err))
		}
		s.joined[name], s.began = true, true
		for range s.cfg.AtOnce {
			m := &member{shift: s, consumer: consumer.CachedInfo().Config}
			m.from = source{stream: name, log: id.Log, keys: &s.keyRules, origin: id.Origin, replica: form.IsReplica(&info.Config), form: form.Of(s.js, info)}
			s.active.Go(func() { m.run(ctx) })
		}
	}
	return err
}
