package bench

import (
	"fmt"
	"time"
)

// GrowSize is the size of a deployment. Each region writes every log.
type GrowSize struct{ Regions, Logs, Groups int }

// GrowConfig configures Grow. Program is required.
type GrowConfig struct {
	// Program is the path of the geomq binary.
	Program string
	// Sizes are measured in order.
	Sizes []GrowSize
	// Brokers is the number per region. Several form a cluster with three copies of each log.
	Brokers int
	// Heartbeat sets link.heartbeat. Zero means the default.
	Heartbeat time.Duration
	// Dir is the parent directory for temporary data. The default is the system's.
	Dir string
	// Progress, if set, receives progress lines.
	Progress func(string)
}

func (c *GrowConfig) validate() error {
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

func (c *GrowConfig) logf(format string, args ...any) {
	if c.Progress != nil {
		c.Progress(fmt.Sprintf(format, args...))
	}
}

// GrowPoint has the results for one GrowSize.
type GrowPoint struct {
	GrowSize
	// Start is the time from launching all nodes until the deployment is healthy.
	Start time.Duration
	// Create is how long it took to create the groups, 16 at a time.
	Create time.Duration
	// Restart is the time from relaunching a killed node until the deployment is healthy.
	Restart time.Duration
	// Status and Metrics are median response times.
	Status, Metrics time.Duration
	// Memory is the largest node's resident size in bytes. Idle is the total CPU use of the idle nodes, in cores.
	Memory uint64
	Idle   float64
}
