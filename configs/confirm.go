package configs

import (
	"cmp"
	"slices"
	"time"
)

const (
	// defaultConfirmTimeout is below the timeouts of NATS clients (5 s) and of RocketMQ's Java client (3 s).
	defaultConfirmTimeout = 2 * time.Second

	minConfirmTimeout = 100 * time.Millisecond
	maxConfirmTimeout = time.Minute
)

// Confirm makes a log acknowledge a message only after other regions have stored it.
type Confirm struct {
	// Regions is the number of regions besides the origin that must have a message. Zero disables confirmation.
	Regions int
	// Timeout is how long an acknowledgement waits for them.
	Timeout time.Duration
	// Fallback applies while too few regions confirm.
	Fallback Fallback

	// lostRegions is set if removals have left the log with too few regions. It then uses its fallback, which is better
	// than a node that cannot start.
	lostRegions bool
}

// Enabled reports whether acknowledgements wait for other regions.
func (c Confirm) Enabled() bool { return c.Regions > 0 }

// DoubleWrites reports whether the master of this region acknowledges a log's messages only after its slave has stored them.
func (c *Config) DoubleWrites(l *Log) bool {
	return c.Broker.Elects() && l.Mode == ModeSync && slices.Contains(l.Regions, c.Region)
}

// Fallback is what a log does while too few regions confirm its messages.
type Fallback string

const (
	// FallbackRefuse refuses publishes.
	FallbackRefuse Fallback = "refuse"
	// FallbackAsync acknowledges them without a confirmation, and reports that.
	FallbackAsync Fallback = "async"
)

func (c *Confirm) fields() section {
	return section{
		{"regions", optionalIntegerOf(&c.Regions), "none", "How many other regions must have stored a message before it is acknowledged. With 1 or more, losing a region loses no acknowledged message."},
		{"timeout", positiveSpanOf(&c.Timeout), "2s", "How long an acknowledgement waits for them, 100ms to 1m. The producer is then told that the outcome is unknown."},
		{"fallback", enumOf(&c.Fallback), string(FallbackRefuse), "While too few regions confirm: refuse publishes, or async to acknowledge them without a confirmation and report that."},
	}
}

// fillDefaults leaves a disabled Confirm empty, so that Marshal omits it.
func (c *Confirm) fillDefaults() {
	if c.Enabled() {
		c.Timeout = cmp.Or(c.Timeout, defaultConfirmTimeout)
		c.Fallback = cmp.Or(c.Fallback, FallbackRefuse)
	}
}

// validate checks the settings of a log that has the given number of regions besides each origin.
func (c *Confirm) validate(ps *Problems, at string, others int) {
	switch {
	case c.Regions < 0:
		ps.add(at+".regions", "%d is negative; leave confirm out to acknowledge without other regions", c.Regions)
	case c.Regions == 0 && (c.Timeout != 0 || c.Fallback != ""):
		ps.add(at+".regions", "is required, because the other fields of confirm have no effect without it; set it to 1, or leave confirm out")
	case c.Enabled() && c.Regions > others && !c.lostRegions:
		ps.add(at+".regions", "%d needs a log in at least %d regions, but this one is in %d; give it more regions, lower this number, or leave confirm out", c.Regions, c.Regions+1, others+1)
	}
	if c.Enabled() {
		checkRange(ps, at+".timeout", Duration(c.Timeout), Duration(minConfirmTimeout), Duration(maxConfirmTimeout))
		checkEnum(ps, at+".fallback", c.Fallback, FallbackRefuse, FallbackAsync)
	}
}
