package holders

import (
	"slices"
	"time"

	"geomq/geo"
)

// Parameters of the rules in the package comment.
const (
	QueryInterval      = time.Second            // for the origin while using a relay, and for all holders while searching
	RelayQueryInterval = 3 * time.Second        // for other relays while using a relay
	Grace              = 400 * time.Millisecond // how long to wait for replies before choosing a relay
	ReplyTTL           = 5 * time.Second        // how long a reply stays valid

	StallTimeout   = 3 * time.Second
	MaxLagEntries  = 10_000
	MaxLagDuration = 10 * time.Second
	Slack          = 1_000                  // entries within which lower latency outweighs a higher offset
	StarveTimeout  = 400 * time.Millisecond // before an idle relay is abandoned for an origin that has more

	RecoveryQueryInterval = 250 * time.Millisecond // for an origin that is about to serve the log

	AvoidPeriod  = 10 * time.Second
	HaltInterval = 5 * time.Second

	MinHoldDown  = time.Second
	MaxHoldDown  = 30 * time.Second
	StablePeriod = time.Minute
)

const (
	initialTimeout  = 800 * time.Millisecond // for the origin to respond when the link starts
	maxShortReplies = 3                      // consecutive replies before believing that the origin ends before the replica
	maxFarReplies   = 2                      // consecutive replies before switching to a relay that is far ahead
	maxFailures     = 3                      // consecutive failed sessions before a holder is avoided
)

// Config describes a link to its Chooser.
type Config struct {
	// Holders lists the candidates, the origin first.
	Holders []geo.Region
	// NoOrigin indicates that all Holders are relays.
	NoOrigin bool
	// NoQueries indicates that holders cannot be queried, so only the first is used.
	NoQueries bool
	// IdleTimeout is how long a session may receive nothing before it is considered lost.
	IdleTimeout time.Duration
	// ExtraGrace is added to the time in which the origin must respond, until a session has streamed. The first attempts of many
	// links wait for each other.
	ExtraGrace time.Duration
}

// Chooser selects the holder from which a link pulls. It is not safe for concurrent use.
type Chooser struct {
	cfg        Config
	candidates []*candidate
	origin     *candidate // nil if there is none

	exists  bool
	applied geo.Offset
	epochs  geo.Epochs

	current   *candidate // holder of the session that is open or being opened
	opened    time.Duration
	leaving   Reason     // set while the current session is being closed
	next      *candidate // if not nil, the holder that must be used next
	session   Progress
	streaming bool
	searching time.Duration // start of the search, while not streaming
	stalled   time.Duration // when the current holder stalled, or never
	lastData  time.Duration // when it last delivered data
	halted    bool

	failedBack   bool // the current or last session with the origin was a failback
	failedBackAt time.Duration
	holdDown     time.Duration // how long the origin must respond before a failback
	switches     uint64
	last         *candidate // the holder that streamed last

	path   OriginPath
	detour detour
}

// New returns a Chooser for a link that starts at time 0.
func New(cfg Config) *Chooser {
	c := &Chooser{cfg: cfg, holdDown: MinHoldDown, stalled: never}
	if cfg.NoQueries {
		c.cfg.Holders = cfg.Holders[:min(1, len(cfg.Holders))]
	}
	for _, region := range c.cfg.Holders {
		c.candidates = append(c.candidates, &candidate{region: region, queried: never, at: never, retry: never, avoidedUntil: never})
	}
	if len(c.candidates) > 0 && (!cfg.NoOrigin || cfg.NoQueries) {
		c.origin = c.candidates[0]
		c.searching = initialTimeout + cfg.ExtraGrace // the origin is usually healthy, so no queries are needed
		for _, d := range c.candidates {
			d.queried = c.searching - QueryInterval
		}
	}
	return c
}

// Step processes one event at time now, relative to the link's start, and returns the resulting decision.
func (c *Chooser) Step(now time.Duration, ev Event) Decision {
	switch ev := ev.(type) {
	case ReplicaState:
		c.exists = ev.Exists
		c.applied = ev.Last
		c.epochs = ev.Epochs
	case Reply:
		if d := c.find(ev.Holder); d != nil {
			d.answer(now, ev)
			c.compare(now, d)
		}
	case Unreachable:
		if d := c.find(ev.Holder); d != nil {
			d.timedOut(now)
		}
	case Progress:
		c.progress(now, ev)
	case Ended:
		c.ended(now, ev)
	case OriginReady:
		if c.origin != nil {
			c.origin.retry = min(c.origin.retry, now)
		}
	}
	return c.decide(now)
}

// SetPath updates the measurements that later calls of Step use.
func (c *Chooser) SetPath(path OriginPath) { c.path = path }

// grace is Grace plus the time that the origin's reply spends on the network.
func (c *Chooser) grace() time.Duration { return Grace + c.cfg.ExtraGrace + c.path.RoundTrip*3/2 }

// Halted reports whether the link is waiting for a change because its origin, or every holder, contradicts the replica.
func (c *Chooser) Halted() bool { return c.halted }

func (c *Chooser) find(region geo.Region) *candidate {
	at := slices.IndexFunc(c.candidates, func(d *candidate) bool { return d.region == region })
	if at < 0 {
		return nil
	}
	return c.candidates[at]
}

// progress records the progress of the current session.
func (c *Chooser) progress(now time.Duration, p Progress) {
	if c.current == nil {
		return
	}
	if p.Streaming && !c.streaming {
		c.startStreaming(now, p)
	}
	arrived := p.Arrived != c.session.Arrived
	if arrived || p.Busy {
		c.lastData = now
	}
	c.session = p
	if !c.streaming {
		return
	}
	c.exists, c.applied = true, max(c.applied, p.Applied)
	if !p.Lagging {
		c.restartMeasurements()
		c.detour.window = 0
	}
	for _, d := range c.candidates {
		d.ahead.advance(c.position())
	}
	switch {
	case arrived || p.Busy || c.furthest(now) <= c.applied:
		c.stalled = never
	case c.stalled == never:
		c.stalled = now
	}
	if arrived {
		c.current.failed = 0
	}
	if c.current == c.origin && now-c.failedBackAt >= StablePeriod {
		c.holdDown, c.failedBack = MinHoldDown, false
	}
}

// startStreaming records that the current session has started streaming.
func (c *Chooser) startStreaming(now time.Duration, p Progress) {
	c.cfg.ExtraGrace = 0
	c.streaming = true
	c.halted = false
	c.stalled = never
	c.session.Arrived = p.Arrived
	if c.last != c.current && c.last != nil {
		c.switches++
	}
	if c.last != c.current {
		c.restartMeasurements()
		c.detour.settledAt = now + slowStartRoundTrips*max(c.path.RoundTrip, c.current.reply.RoundTrip)
	}
	c.last = c.current
	c.detour.target = nil
	if c.current == c.origin {
		c.detour.active = false
		c.origin.avoid(never, "", Left)
		if !c.failedBack {
			c.failedBackAt = now
		}
	}
	for _, d := range c.candidates {
		d.ahead = ahead{}
	}
}

// compare checks whether a holder that has replied is ahead of the current relay, or may be faster than the current holder.
func (c *Chooser) compare(now time.Duration, d *candidate) {
	if !c.streaming || d == c.current {
		return
	}
	if c.current != c.origin {
		d.ahead.answer(now, c.known(now, d), c.position())
	}
	if c.session.Lagging {
		c.measure(now, d)
	}
}

// position returns the current holder's last known offset.
func (c *Chooser) position() geo.Offset { return max(c.session.Head, c.session.Applied, c.applied) }

// furthest returns the highest last offset known of any holder.
func (c *Chooser) furthest(now time.Duration) geo.Offset {
	end := c.session.Head
	for _, d := range c.candidates {
		if d != c.current {
			end = max(end, c.known(now, d))
		}
	}
	return end
}

// known returns the last offset of another holder, or 0 if it cannot be pulled from.
func (c *Chooser) known(now time.Duration, d *candidate) geo.Offset {
	if !d.ready(now) || d.isAvoided(now) || !c.fits(d) {
		return 0
	}
	return d.reply.Last
}
