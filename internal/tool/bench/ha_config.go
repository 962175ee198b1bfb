package bench

import (
	"fmt"
	"slices"
	"time"

	"geomq/configs"
)

// HAConfig configures HA. Program is required.
type HAConfig struct {
	// Program is the path of the geomq binary.
	Program string
	// Modes are each measured with both flush settings. Empty means all.
	Modes []configs.Mode
	// Kills is the number of master failures per mode and flush setting.
	Kills int
	// Stop suspends masters with SIGSTOP, leaving connections open, instead of killing them.
	Stop bool
	// Rate is the messages per second published during failures.
	Rate int
	// Burst is the duration of the maximum-throughput phase.
	Burst time.Duration
	// Dir is the parent directory for temporary data. The default is the system's.
	Dir string
	// Progress, if set, receives progress lines.
	Progress func(string)
}

func (c *HAConfig) validate() error {
	switch {
	case c.Program == "":
		return fmt.Errorf("%w: Program is empty", ErrConfig)
	case c.Kills < 1:
		return fmt.Errorf("%w: Kills is %d, must be at least 1", ErrConfig, c.Kills)
	case c.Rate < 1 || c.Rate > 20_000:
		return fmt.Errorf("%w: Rate is %d, must be from 1 to 20,000", ErrConfig, c.Rate)
	case c.Burst <= 0:
		return fmt.Errorf("%w: Burst is %s, must be positive", ErrConfig, c.Burst)
	}
	for _, m := range c.Modes {
		if !slices.Contains(HAModes(), m) {
			return fmt.Errorf("%w: Modes has %q; known are %v", ErrConfig, m, HAModes())
		}
	}
	return nil
}

func (c *HAConfig) logf(format string, args ...any) {
	if c.Progress != nil {
		c.Progress(fmt.Sprintf(format, args...))
	}
}
