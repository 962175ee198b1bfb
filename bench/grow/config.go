package grow

import (
	"errors"
	"fmt"
	"time"
)

// ErrConfig goes to who asks for a measurement that makes no sense; the text names the field.
var ErrConfig = errors.New("nothing to measure")

// Size is how large a deployment is. Each region writes every log.
type Size struct{ Regions, Logs, Groups int }

// Config says what Measure measures. Program must be given.
type Config struct {
	// Program is the geomq binary that is run.
	Program string
	// Sizes are measured one after the other.
	Sizes []Size
	// Brokers is how many each region has. Several are a cluster that keeps three copies of each log.
	Brokers int
	// Heartbeat is link.heartbeat of all nodes; 0: the default.
	Heartbeat time.Duration
	// Dir is the folder for all data, which is left as it was found; empty: a temporary one.
	Dir string
	// Progress, if set, is told what is going on, a line at a time.
	Progress func(string)
}

func (c *Config) validate() error {
	if c.Program == "" {
		return fmt.Errorf("%w: Program is empty", ErrConfig)
	}
	if len(c.Sizes) == 0 {
		return fmt.Errorf("%w: Sizes is empty", ErrConfig)
	}
	if c.Brokers != 1 && (c.Brokers < 3 || c.Brokers > 9) {
		return fmt.Errorf("%w: Brokers is %d, must be 1, or from 3 to 9", ErrConfig, c.Brokers)
	}
	for _, s := range c.Sizes {
		switch {
		case s.Regions < 2 || s.Regions > 32:
			return fmt.Errorf("%w: Regions is %d, must be from 2 to 32", ErrConfig, s.Regions)
		case s.Logs < 1 || s.Logs > 1000:
			return fmt.Errorf("%w: Logs is %d, must be from 1 to 1,000", ErrConfig, s.Logs)
		case s.Groups < 0 || s.Groups > 10_000:
			return fmt.Errorf("%w: Groups is %d, must be from 0 to 10,000", ErrConfig, s.Groups)
		}
	}
	return nil
}

func (c *Config) say(format string, args ...any) {
	if c.Progress != nil {
		c.Progress(fmt.Sprintf(format, args...))
	}
}

// Point is what was measured of one Size.
type Point struct {
	Size
	// Start is how long it took from launching all nodes until all was well.
	Start time.Duration
	// Create is how long it took to create the groups, 16 at a time.
	Create time.Duration
	// Restart is the time from the launch of a node that was killed until all was well again.
	Restart time.Duration
	// Status and Metrics are how long one waits for either: the median of some.
	Status, Metrics time.Duration
	// Memory is what the largest node has resident, in bytes, Idle how much of a core all
	// nodes take together while nothing happens.
	Memory uint64
	Idle   float64
}
