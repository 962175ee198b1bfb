package bench

import (
	"fmt"
	"time"

	"geomq/configs"
)

// Config configures Compare and Tuning.
type Config struct {
	// Program is the path of the geomq binary.
	Program string
	// Events is the number of events in the origin.
	Events int
	// Input is an NDJSON file of events (see lab.LoadEvents). If empty, events are generated.
	Input string
	// Rounds is the number of rounds of each side.
	Rounds int
	// Brokers is the number of brokers in each of the two regions: 1 or 3.
	Brokers int
	// Logs is the number of logs. All but one stay idle.
	Logs int
	// Sync makes the brokers fsync each message before they acknowledge it.
	Sync bool
	// Network is simulated between the regions. If it is nil, they are connected directly.
	Network *Network
	// Dir is the parent directory for temporary data. The default is the system's.
	Dir string
	// Progress, if set, receives progress lines.
	Progress func(string)

	// links has the sides that change a setting of geomq's links.
	links map[string]func(*configs.Link)
}

// Network describes the proxies between two regions, which also count the bytes on the wire.
type Network struct {
	RoundTrip time.Duration
	// Bandwidth limits each connection, in bytes per second. 0 is unlimited.
	Bandwidth int
}

// maxLogs limits Config.Logs to what six brokers on one machine start within lab.Timeout.
const maxLogs = 100

func (c *Config) validate() error {
	switch {
	case c.Events < 1:
		return fmt.Errorf("%w: Events is %d, must be at least 1", ErrConfig, c.Events)
	case c.Rounds < 1:
		return fmt.Errorf("%w: Rounds is %d, must be at least 1", ErrConfig, c.Rounds)
	case c.Brokers != 1 && c.Brokers != 3:
		return fmt.Errorf("%w: --brokers is %d, must be 1 or 3", ErrConfig, c.Brokers)
	case c.Logs < 1 || c.Logs > maxLogs:
		return fmt.Errorf("%w: --logs is %d, must be from 1 to %d", ErrConfig, c.Logs, maxLogs)
	case c.Network != nil && (c.Network.RoundTrip < 0 || c.Network.RoundTrip > 10*time.Second):
		return fmt.Errorf("%w: a round trip of %s, must be from 0 to 10s", ErrConfig, c.Network.RoundTrip)
	}
	return nil
}

func (c *Config) logf(format string, args ...any) {
	if c.Progress != nil {
		c.Progress(fmt.Sprintf(format, args...))
	}
}
