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

	"geomq/geo"
	"geomq/geo/filter"
	"geomq/internal/logstream"
	"geomq/internal/sys"
)

const (
	// ackRetryTimeout is how long an acknowledgement is retried. After that the message may have been redelivered
	// elsewhere.
	ackRetryTimeout = 5 * time.Second
	// groupDiscoveryTimeout is how long a group that was created in another region may take to appear in this one.
	groupDiscoveryTimeout = 2 * time.Second
	// defaultFinishTimeout is the default of WorkConfig.Finish: 5 s less than the termination grace period of
	// Kubernetes.
	defaultFinishTimeout = 25 * time.Second
)

// WorkConfig configures a member of a consumer group.
type WorkConfig struct {
	// URL lists addresses in one or more regions, as in FollowConfig.
	URL string
	// Group is the name of the consumer group.
	Group string
	// Create, if not nil, makes Work create the group in all regions when it starts, or update the group's settings.
	// Settings made by an operator are never changed. If a group of another log has the name Group, the new group's name is
	// Group, a hyphen and the log's name. A team needs the right create_groups.
	Create *GroupConfig
	// Filter is a condition on headers, such as "total > 5"; empty matches all messages. The section "Filters" of
	// docs/consuming.md has the syntax. A message that does not match is acknowledged for the whole group, so all members
	// need the same Filter. The member evaluates the condition, so such messages still cross the network; WorkBatches
	// skips them with fewer round trips.
	Filter string
	// Stay disables failback: after a failover the member stays at its address until that connection ends.
	Stay bool
	// AtOnce is the number of messages or batches of each CommitLog that are processed concurrently. It defaults to 1
	// for Work and to GOMAXPROCS for WorkBatches. Messages arrive in offset order only if it is 1 and there are no
	// other members, or if the group is --ordered.
	AtOnce int
	// Finish is the grace period for running handlers after the context of Work ends. Their context is cancelled when
	// it expires. It is 25 s if 0; a negative value cancels them immediately.
	Finish time.Duration
	// Rediscover is how often to look for new CommitLogs of the group, 10 s if 0.
	Rediscover time.Duration
	// Logger receives messages about lost connections and failovers. If nil, they are discarded.
	Logger *slog.Logger
	Hooks  Hooks
	// Options are additional connection options.
	Options []nats.Option
}

// Work runs a member of a consumer group until ctx ends. It calls do from several goroutines with the messages of all
// the group's CommitLogs. If do returns nil, the message is acknowledged for all regions. If it returns an error, the
// message is redelivered to any member after the group's backoff or --ack-wait, and is dead-lettered after
// --max-deliver attempts. Errors created by RetryAfter and DeadLetter override this. There is no time limit: while do
// runs, the message is not delivered to another member.
//
// While do is fast, Work prefetches up to 128 messages of a CommitLog, and still passes them to do in order. It releases
// them to other members if they have waited for a second. It does not prefetch for a group with --ordered or
// --max-deliver.
//
// If the broker fails, Work fails over to the next address. Messages whose acknowledgement had not been replicated when
// a region was lost, at most a second's worth, are delivered again. A message that this process has handled but could
// not acknowledge is not processed again.
//
// Work fails back to an earlier address of the URL 3 to 5 s after that address's region has recovered. Running calls of
// do finish, and their messages are acknowledged on the old connection.
//
// When ctx ends, Work stops fetching, gives running calls of do WorkConfig.Finish to return, and acknowledges the
// completed messages. Messages whose processing is cancelled then go to another member immediately and do not count
// towards --max-deliver. Those of a killed process do count, because the broker counts every delivery, so allow the
// process more than Finish to shut down.
//
// Work returns ctx's error. It returns earlier only if it cannot start, with an error that wraps ErrUnreachable (every
// address failed), ErrNoGroup, ErrCreateGroup, ErrFilter or ErrDenied.
func Work(ctx context.Context, cfg WorkConfig, do func(context.Context, Received) error) error {
	cfg.AtOnce = max(cfg.AtOnce, 1)
	return WorkBatches(ctx, cfg, 1, func(_ context.Context, one []Received) error { return do(one[0].Context(), one[0]) })
}

// maxWorkBatch limits the messages of a batch, for each of which every member has a slot in its queue.
const maxWorkBatch = 10_000

// WorkBatches is like Work but passes messages in batches, for callers that process many in one transaction. By default
// it processes GOMAXPROCS batches concurrently. A batch holds up to limit messages, at most 10,000, that are available in one
// CommitLog; WorkBatches does not wait to fill it.
//
// If do returns nil, the whole batch is acknowledged. An error from RetryAfter also applies to the whole batch. After
// any other error, do is called again for each message separately, so that one bad message does not fail the others. A
// failed call must therefore leave no partial results.
func WorkBatches(ctx context.Context, cfg WorkConfig, limit int, do func(context.Context, []Received) error) error {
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
	cfg.Finish = cmp.Or(cfg.Finish, defaultFinishTimeout)
	limit = min(max(limit, 1), maxWorkBatch)
	cfg.Logger, cfg.Options = withLogger(cfg.Logger, cfg.Options)
	cfg.Options = append(cfg.Options, nats.SyncQueueLen(max(limit, maxPrefetch)+64)) // one batch plus late replies; the default costs half a megabyte per member
	handlerCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	defer context.AfterFunc(ctx, func() {
		if sys.Sleep(handlerCtx, cfg.Finish) {
			stop()
		}
	})()
	w := &worker{
		cfg: cfg, filter: condition, do: do, limit: limit, handlerCtx: handlerCtx, start: time.Now(),
		slots: map[string]chan struct{}{}, tasks: map[messagePosition]*task{},
	}
	defer w.members.Wait()
	for {
		nc, err := w.picker.connect(ctx, w.cfg.URL, w.connectionName(), w.cfg.Options)
		for err == nil { // a session ends without an error only to fail back
			nc, err = w.session(ctx, nc)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := w.picker.fail(w.cfg.URL, err); err != nil && !w.started {
			return err
		}
		logReconnect(cfg.Logger, err, "group", cfg.Group)
		sys.Sleep(ctx, reconnectDelay)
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

// worker is the state of one Work call across connections.
type worker struct {
	cfg      WorkConfig
	do       func(context.Context, []Received) error
	limit    int            // maximum batch size
	filter   *filter.Filter // nil matches all messages
	keyRules keyRules
	// handlerCtx is the context of do. It survives lost connections, and outlives Work's context by cfg.Finish.
	handlerCtx context.Context
	start      time.Time
	started    bool // a region with the group was reached
	at         Broker
	picker     addressPicker
	members    sync.WaitGroup
	// slots limits the calls of do for each stream to cfg.AtOnce. After a failback or a lost connection, the members of
	// the previous session may still be in do when those of the next one receive messages.
	slots map[string]chan struct{}

	mu sync.Mutex
	// tasks holds the messages that are being processed, and processed messages whose acknowledgement was never
	// confirmed. They may be redelivered on another connection.
	tasks map[messagePosition]*task
}

// task is the processing of one message.
type task struct {
	done     chan struct{} // closed once the other fields are set
	err      error
	rejected bool // by the filter
}

// messagePosition identifies a message.
type messagePosition struct {
	stream string
	offset geo.Offset
}

// workSession is a worker's use of one connection. Like session, it never reconnects.
type workSession struct {
	*worker
	js        jetstream.JetStream
	joined    map[string]bool // streams
	announced map[geo.LogName]bool
	listed    []string // the streams that the last join searched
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
	if w.started {
		w.cfg.Logger.Info("processing resumed", "group", w.cfg.Group, "address", addressOf(nc))
	}
	w.at = w.cfg.Hooks.move(w.at, brokerOf(nc))
	s := &workSession{worker: w, js: js, joined: map[string]bool{}, announced: map[geo.LogName]bool{}}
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
func (s *workSession) serve(ctx context.Context) (*failbackTarget, error) {
	if s.cfg.Create != nil {
		name, err := createGroup(ctx, s.js, s.cfg.Group, s.cfg.Create)
		if err != nil {
			return nil, err
		}
		// Only once: after a failover, an old instance of the program must not undo the settings of a newer one.
		s.cfg.Create = nil
		s.cfg.Group = name
		s.start = time.Now()
	}
	nc := s.js.Conn()
	failback, stop := s.watchPreferred(ctx, s.picker.current)
	defer stop()
	for closed := nc.StatusChanged(nats.CLOSED); !nc.IsClosed(); {
		if err := s.join(ctx); err != nil && (len(s.joined) == 0 || nc.IsClosed()) {
			return nil, err
		}
		if !s.started && time.Since(s.start) < groupDiscoveryTimeout && sys.Sleep(ctx, reconnectDelay) {
			continue
		}
		if !s.started {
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
	return nil, connectionLostError(nc)
}

// joinOrFail is the last attempt to find the group. It fails with ErrNoGroup only if it could search every log.
func (s *workSession) joinOrFail(ctx context.Context) error {
	logs, err := listLogNames(ctx, s.js) // first, or a log that is created meanwhile would seem unavailable
	if err != nil {
		return err
	}
	if err := s.join(ctx); err != nil || s.started {
		return err
	}
	for _, log := range logs {
		if !slices.Contains(s.listed, log.Stream()) {
			return fmt.Errorf("look for the group %s: %s is unavailable", s.cfg.Group, log)
		}
	}
	return fmt.Errorf("%w is named %s in this region; see geomq group ls", ErrNoGroup, s.cfg.Group)
}

// join starts members for the group's CommitLogs that have none yet.
func (s *workSession) join(ctx context.Context) error {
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
		s.joined[name], s.started = true, true
		if !s.announced[id.Log] {
			s.announced[id.Log] = true
			s.members.Go(func() { s.announce(ctx, id.Log) })
		}
		if s.slots[name] == nil {
			s.slots[name] = make(chan struct{}, s.cfg.AtOnce)
		}
		for range s.cfg.AtOnce {
			m := &member{workSession: s, slots: s.slots[name], consumer: consumer.CachedInfo().Config}
			m.from = source{stream: name, log: id.Log, keys: &s.keyRules, origin: id.Origin, replica: logstream.IsReplica(&info.Config), form: logstream.FormOf(s.js, info)}
			s.active.Go(func() { m.run(ctx) })
		}
	}
	return err
}
