package bench

import (
	"fmt"
	"time"
)

// Config configures Mirror.
type Config struct {
	// Events is the number of events in each origin.
	Events int
	// Input is an NDJSON file of events (see package events). If empty, events are generated.
	Input string
	// Rounds is the number of measured rounds per side and round-trip time.
	Rounds int
	// Delays are the round-trip times to simulate.
	Delays []time.Duration
	// Dir is the parent directory for temporary data. The default is the system's.
	Dir string
	// Profiles, if set, is a directory for a CPU profile of each round.
	Profiles string
	// Progress, if set, receives progress lines.
	Progress func(string)
}

func (c *Config) validate() error {
	switch {
	case c.Events < 1:
		return fmt.Errorf("%w: Events is %d, must be at least 1", ErrConfig, c.Events)
	case c.Rounds < 1:
		return fmt.Errorf("%w: Rounds is %d, must be at least 1", ErrConfig, c.Rounds)
	case len(c.Delays) == 0:
		return fmt.Errorf("%w: Delays is empty", ErrConfig)
	}
	for _, d := range c.Delays {
		if d < 0 || d > 10*time.Second {
			return fmt.Errorf("%w: a round trip of %s, must be from 0 to 10s", ErrConfig, d)
		}
	}
	return nil
}

func (c *Config) logf(format string, args ...any) {
	if c.Progress != nil {
		c.Progress(fmt.Sprintf(format, args...))
	}
}
