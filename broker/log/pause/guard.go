package pause

import (
	"context"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// tickInterval is how often Run proves that the process is running.
	tickInterval = 250 * time.Millisecond
	// maxHold limits the wait for other regions. RocketMQ's producers time out after 3 s, and those of NATS after 5 s.
	maxHold = 2 * time.Second
	// refusalPeriod is how long publishes are refused once the node knows of a failover.
	refusalPeriod = 2 * time.Second
	// maxHeld limits the memory for held acknowledgements. Further publishes are refused.
	maxHeld = 100_000
)

// Config configures a Guard.
type Config struct {
	// Threshold is the shortest pause after which the region may have failed over. It must be at least a second.
	Threshold time.Duration
	// Others returns the other regions and witnesses, and FailedOver whether one of them serves this region's work.
	Others     func() []geo.Region
	FailedOver func() bool
	Log        *slog.Logger
}

// phase is the state of a Guard.
type phase int

const (
	passing phase = iota
	holding
	refusing
)

// Guard holds a node's acknowledgements after a pause.
type Guard struct {
	cfg  Config
	now  func() time.Time
	wake sys.Signal
	// deadline is the time, in Unix nanoseconds, until which acknowledgements pass. It is 0 while any are held. It uses the
	// wall clock, because the monotonic one stops while the machine is suspended. A step of that clock only causes a short hold.
	deadline atomic.Int64

	mu       sync.Mutex // guards the fields below; locked under a shard's Writer lock
	phase    phase
	since    time.Time // when the phase began
	lastStep time.Time
	// wasAway is whether the region had failed over before the pause. Its producers have then chosen to stay.
	wasAway bool
	asked   map[geo.Region]time.Time // when the last request that each region has answered was sent
	held    []func(failedOver bool)  // each answers one producer
}

// NewGuard returns a Guard.
func NewGuard(cfg Config) *Guard {
	g := &Guard{cfg: cfg, now: time.Now, wake: sys.NewSignal(), asked: map[geo.Region]time.Time{}}
	g.deadline.Store(math.MaxInt64)
	return g
}

// Run detects pauses and answers the producers until ctx is cancelled.
func (g *Guard) Run(ctx context.Context) {
	for ctx.Err() == nil {
		g.step()
		select {
		case <-g.wake:
		case <-time.After(sys.UntilTick(tickInterval)):
		case <-ctx.Done():
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.phase = passing
	g.held = nil // their producers retry, as after any shutdown
	g.deadline.Store(math.MaxInt64)
}

// Answered records that a region has answered a request that was sent at that time. The decisions in its answer must have been applied.
func (g *Guard) Answered(region geo.Region, asked time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if asked.After(g.asked[region]) {
		g.asked[region] = asked
	}
	if g.phase == holding {
		g.wake.Notify()
	}
}

// active reports whether acknowledgements must be passed to hold.
func (g *Guard) active() bool { return g.now().UnixNano() > g.deadline.Load() }

// hold reports whether it has taken over an acknowledgement.
func (g *Guard) hold(answer func(failedOver bool)) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.active() {
		return false
	}
	g.held = append(g.held, answer)
	g.wake.Notify()
	return true
}

// refuses reports whether a publish must not be stored.
func (g *Guard) refuses() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.phase == refusing || len(g.held) >= maxHeld
}

// step advances the Guard, and answers the producers whose wait has ended. Sending may block, so mu is not held.
func (g *Guard) step() {
	for {
		due, failedOver := g.advance()
		if len(due) == 0 {
			return
		}
		for _, answer := range due {
			answer(failedOver)
		}
	}
}

// advance changes the phase, and returns the answers that are due. Later acknowledgements pass only once there are none, so that
// they do not overtake those.
func (g *Guard) advance() (due []func(bool), failedOver bool) {
	others := g.cfg.Others()
	g.mu.Lock()
	defer g.mu.Unlock()
	// Under mu, this includes the decisions of all answers in g.asked. Before the clock is read, it includes none from after an undetected pause.
	away := g.cfg.FailedOver()
	now := g.now()
	gap := time.Duration(now.UnixNano() - g.lastStep.UnixNano())
	paused := !g.lastStep.IsZero() && gap > g.cfg.Threshold && len(others) > 0
	g.lastStep = now
	unanswered := func(region geo.Region) bool { return g.asked[region].Before(g.since) }

	if paused {
		g.enter(holding, now)
		// Not under mu, which publishes need: writing the log may block.
		go g.cfg.Log.Warn("this process was paused; it holds acknowledgements until other regions have answered", "for", gap.Round(time.Millisecond))
	}
	switch {
	case g.phase == holding && away && !g.wasAway:
		g.enter(refusing, now)
		go g.cfg.Log.Warn("the region has failed over while this process was paused; it refuses publishes briefly", "for", refusalPeriod)
	case g.phase == holding && (!slices.ContainsFunc(others, unanswered) || now.Sub(g.since) >= maxHold):
		g.enter(passing, now)
	case g.phase == refusing && now.Sub(g.since) >= refusalPeriod && len(g.held) == 0:
		g.enter(passing, now)
	}

	if g.phase != holding {
		due = g.held
		g.held = nil
	}
	if g.phase == passing && len(due) == 0 {
		g.wasAway = away
		g.deadline.Store(now.Add(g.cfg.Threshold).UnixNano())
	} else {
		g.deadline.Store(0)
	}
	return due, g.phase == refusing
}

func (g *Guard) enter(p phase, now time.Time) {
	g.phase = p
	g.since = now
}
