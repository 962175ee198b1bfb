package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/wan"
	"geomq/internal/sys"
	"geomq/mirror/internal/holders"
)

// A handshake times out after handshakeTimeout, or twice the duration of the last one, plus the round trips that the Dialer has
// measured. That is short, so that a link recovers soon after a partition heals.
// The path may have become slower, so one attempt in longAttemptEvery waits for the full
// heartbeat timeout. That drops to one in rareLongAttemptEvery once a handshake has succeeded, because a path that
// heals during a long attempt is only found by the next.
const (
	handshakeTimeout     = 800 * time.Millisecond
	longAttemptEvery     = 4
	rareLongAttemptEvery = 16
)

// LinkConfig configures a Link.
type LinkConfig struct {
	Log geo.CommitLog
	// Holders are the regions to pull from. The first is the log's origin, which is preferred; the others are used
	// while it is unavailable.
	Holders []geo.Region
	// NoOrigin indicates that Holders does not include the origin, so none is preferred.
	NoOrigin bool
	// Asker sends the queries for holder selection. If it is nil, only the first holder is used.
	Asker Querier
	// Admission is shared by the links of a node. If it is nil, connection attempts are not limited.
	Admission *Admission
	// Until, if not 0, makes Run return once the replica has reached this offset.
	Until     geo.Offset
	To        geo.Region // the local region
	Dialer    Dialer
	Replicas  Replicas
	MaxEntry  int64  // bytes of header and body that the replica can hold; 0: unknown
	Credit    uint64 // maximum uncompressed bytes in flight
	Frame     int    // uncompressed bytes per frame
	Codec     Codec
	Heartbeat time.Duration
	// Stretch, if not nil, returns how many times less frequent the heartbeats from the origin may become while the log is idle. That
	// requires calls of QueryEnds, at least once per heartbeat. The node has many links if it exceeds 1, so holders also get more time to answer.
	Stretch func() int
	Logger  *slog.Logger
	// Flushed indicates that the replica syncs entries to disk before it reports them as applied.
	Flushed bool
	// Confirm, if not nil, returns the replica's current role. A change starts a new session.
	Confirm func() ConfirmRole
}

// ConfirmRole is a replica's part in confirming messages to their origin.
type ConfirmRole int

const (
	// ConfirmLazily reports the replica's position only with heartbeats and new credit.
	ConfirmLazily ConfirmRole = iota
	// ConfirmPromptly reports every advance, because producers wait for it.
	ConfirmPromptly
	// ConfirmStandby marks a replica whose position must not count.
	ConfirmStandby
)

// Link pulls one CommitLog into one local replica, from one holder at a time, in consecutive sessions until Run's
// context is cancelled. Each session resumes at the replica's end, so it needs no state from earlier sessions and may
// use a different holder.
type Link struct {
	cfg      LinkConfig
	stats    stats
	attempts map[geo.Region]*attempts // tries and clock are used by one session at a time
	clock    dedupe.Clock             // estimate of the origin's clock

	mu            sync.Mutex   // guards the fields below
	holders       []geo.Region // for the next Run
	noOrigin      bool
	corrupt       *geo.Seal // a seal that the replica's block does not match
	status        LinkStatus
	tuning        Tuning
	accounts      map[*RateLimiter]*limiterAccount
	meter         meter
	lastHeartbeat lastHeartbeat
	choice        choice
	hasPosition   bool       // Applied is known
	ends          endHistory // recent end offsets of the log's origin
	highestEnd    endSample  // see LinkStatus.End
	recoveringAt  time.Time  // when the origin reported that it is recovering the log; zero if it is ready or unknown
	confirmedAt   time.Time  // when the Head was last confirmed during a rest; zero if the session has not rested

	retuned sys.Notifier                   // notified when the session must restart with new settings
	outbox  atomic.Pointer[positionOutbox] // of the current session

	originReady sys.Signal // signals that the origin has finished recovery
	endRest     sys.Signal
}

// NewLink returns a Link that is ready to Run. The heartbeat is clamped to between 50 ms and 30 s.
func NewLink(cfg LinkConfig) *Link {
	cfg.Heartbeat = min(max(cfg.Heartbeat, minHeartbeat), maxHeartbeat)
	l := &Link{cfg: cfg, attempts: make(map[geo.Region]*attempts), accounts: map[*RateLimiter]*limiterAccount{}}
	l.originReady = sys.NewSignal()
	l.endRest = sys.NewSignal()
	l.SetHolders(cfg.Holders, cfg.NoOrigin)
	l.tuning = Tuning{Credit: cfg.Credit, Frame: cfg.Frame, Codec: cfg.Codec}
	l.status = LinkStatus{Log: cfg.Log, From: cfg.Holders[0], Origin: !cfg.NoOrigin, To: cfg.To, State: StateConnecting, Since: time.Now(), Codec: cfg.Codec, Credit: cfg.Credit}
	return l
}

// SetHolders replaces LinkConfig.Holders and LinkConfig.NoOrigin for later calls of Run. There must be at least one
// holder.
func (l *Link) SetHolders(holders []geo.Region, noOrigin bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holders = holders
	l.noOrigin = noOrigin
}

// Run replicates until ctx is cancelled or the replica has reached LinkConfig.Until, and then returns nil. It may be
// called again, but not concurrently.
func (l *Link) Run(ctx context.Context) error {
	defer l.setState(StateClosed, "", "")
	newLinkRun(l).loop(ctx)
	return nil
}

// stretch returns LinkConfig.Stretch, or 1 if acknowledgements wait for the link.
func (l *Link) stretch() int {
	if l.cfg.Stretch == nil || l.confirmRole() != ConfirmLazily {
		return 1
	}
	return l.cfg.Stretch()
}

func (l *Link) confirmRole() ConfirmRole {
	if l.cfg.Confirm == nil {
		return ConfirmLazily
	}
	return l.cfg.Confirm()
}

// session runs one session. It calls stood with the replica's state, and admitted before it dials.
func (l *Link) session(ctx context.Context, path *path, stood func(ReplicaState), admitted func()) End {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	replica, initial, err := l.loadReplica(ctx)
	if err != nil {
		return End{Cause: localCause(err), Text: err.Error()}
	}
	stood(initial)
	if path.holder == l.cfg.Holders[0] && l.OriginRecovering() { // hundreds of links may be waiting, and each attempt costs both sides a connection
		return End{Cause: CauseLocal, Text: fmt.Sprintf("%s is still recovering the log", path.holder)}
	}
	if end := l.checkCorrupt(ctx, replica); end != nil {
		return *end
	}
	attempt, err := l.cfg.Admission.admit(ctx, destination{holder: path.holder})
	if err != nil {
		return End{Cause: CauseDone, Text: "this node is shutting down"}
	}
	defer attempt.end(false)
	admitted()
	attempts := l.attemptsFor(path.holder)
	tuning, retuned := l.tuned()
	limiter := limiterFor(l.cfg.Dialer, path.holder, tuning.Purse)
	account := l.accountAt(limiter)
	_, allowance := limiter.status(account)
	timeout := attempts.timeout(peerTimeout(l.cfg.Heartbeat)) + wan.HandshakeRoundTrips*wan.MaxLatency(l.cfg.Dialer, path.holder)
	timeout += time.Duration(l.stretch()-1) * holders.Grace
	s := &sinkSession{link: l, log: path.log, replica: replica, open: path.open, attempt: attempt, retuned: retuned, machine: NewSink(SinkConfig{
		Session: Session(rand.Uint64()), Log: l.cfg.Log, To: l.cfg.To, MaxEntry: l.cfg.MaxEntry, Credit: tuning.Credit,
		Frame: tuning.Frame, Codecs: []string{tuning.Codec.String()}, Heartbeat: l.cfg.Heartbeat,
		Answer: timeout, Pace: &attempts.pace, RoundTrip: l.BriefStatus().RoundTrip, Allowance: allowance,
		Flushed: l.cfg.Flushed, Confirm: l.confirmRole(), adaptive: tuning.Adaptive && tuning.Codec == Zstd,
	})}
	if stretch := l.stretch(); stretch > 1 && l.BriefStatus().Origin {
		s.machine.cfg.Stretch = stretch
	}
	s.pool = tuning.Bank
	s.holder = path.holder
	s.throttle = throttle{limiter: limiter, account: account, allowance: allowance}
	s.outbox = &positionOutbox{filled: sys.NewSignal()}
	l.outbox.Store(s.outbox)
	end := s.run(ctx, initial)
	attempts.answered(s.welcome)
	return end
}

// checkCorrupt prevents a session from starting while the replica has a block that does not match the origin's seal, so
// that nothing is appended to a corrupt replica.
func (l *Link) checkCorrupt(ctx context.Context, replica Replica) *End {
	l.mu.Lock()
	seal := l.corrupt
	l.mu.Unlock()
	if seal == nil || replica == nil {
		return nil
	}
	if _, failed := l.verify(ctx, replica, *seal); failed != nil && failed.Cause.Contradicts() {
		return &End{Cause: failed.Cause, Text: failed.Text}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.corrupt = nil
	return nil
}

// verify compares a block of the replica with its seal. proved is false without a failure if the block cannot be
// verified, because the replica starts, was trimmed or has an accepted gap inside it.
func (l *Link) verify(ctx context.Context, replica Replica, seal geo.Seal) (proved bool, failed *Failed) {
	gaps, err := replica.Gaps(ctx)
	if err != nil {
		return false, &Failed{CauseLocal, err.Error()}
	}
	check := blockCheck{Log: l.cfg.Log, At: l.cfg.To, Held: replica, Gaps: gaps}
	err = check.check(ctx, seal)
	if err == nil || errors.Is(err, errUnverifiable) {
		return err == nil, nil
	}
	failed = verifyFailure(err)
	if failed.Cause.Contradicts() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.corrupt = &seal
	}
	return false, failed
}

// Appends of an earlier session may reach the broker late. A replica that appears to have surplus entries is therefore
// inspected again, up to maxRechecks times.
const (
	maxRechecks  = 5
	recheckDelay = 200 * time.Millisecond
)

// loadReplica opens the replica, if there is one, and returns its state.
func (l *Link) loadReplica(ctx context.Context) (replica Replica, initial ReplicaState, err error) {
	for i := 0; ; i++ {
		last := initial.Last
		replica, initial, err = l.inspect(ctx)
		settled := i > 0 && initial.Last == last // no late append arrived since the previous inspection
		if err != nil || !initial.Surplus || settled || i == maxRechecks {
			return replica, initial, err
		}
		if !sys.Sleep(ctx, recheckDelay) {
			return nil, ReplicaState{}, ctx.Err()
		}
	}
}

// inspect opens the replica, which cleans up after an interrupted session.
func (l *Link) inspect(ctx context.Context) (Replica, ReplicaState, error) {
	replica, err := l.cfg.Replicas.Open(ctx, l.cfg.Log)
	if errors.Is(err, ErrNoLog) {
		initial, err := absentReplicaState(ctx, l.cfg.Replicas, l.cfg.Log)
		return nil, initial, err
	}
	if err != nil {
		return nil, ReplicaState{}, err
	}
	initial, err := replicaState(ctx, l.cfg.Log, replica)
	return replica, initial, err
}

// attempts records how a holder responded to earlier sessions.
type attempts struct {
	unanswered int           // consecutive attempts without a Welcome
	handshake  time.Duration // duration of the last handshake; zero if there was none
	pace       pace          // the path's pace
}

func (l *Link) attemptsFor(holder geo.Region) *attempts {
	if l.attempts[holder] == nil {
		l.attempts[holder] = new(attempts)
	}
	return l.attempts[holder]
}

// timeout returns how long this attempt waits for a Welcome. full is the heartbeat timeout.
func (t *attempts) timeout(full time.Duration) time.Duration {
	every := longAttemptEvery
	if t.handshake > 0 {
		every = rareLongAttemptEvery
	}
	if t.unanswered%every == every-1 {
		return full
	}
	return min(max(handshakeTimeout, 2*t.handshake), full)
}

// answered records the latency of the Welcome, or 0 if none arrived.
func (t *attempts) answered(elapsed time.Duration) {
	if elapsed == 0 {
		t.unanswered++
		return
	}
	t.unanswered, t.handshake = 0, elapsed
}

// localCause returns the Cause for an error of the local broker.
func localCause(err error) Cause {
	switch {
	case errors.Is(err, ErrFenced):
		return CauseFenced
	case errors.Is(err, ErrStream):
		return CauseRefused
	case errors.Is(err, ErrSealed):
		return CauseConflict
	}
	return CauseLocal
}

// classOf maps a Cause to its class for holder selection.
func classOf(c Cause) holders.Class {
	switch c {
	case CauseLocal, CauseFenced:
		return holders.Local
	case CauseGap, CauseTrimmed:
		return holders.Missing
	case CauseRefused, CauseDenied:
		return holders.Unusable
	}
	if c.Halts() {
		return holders.Contradicts
	}
	return holders.Failed
}
