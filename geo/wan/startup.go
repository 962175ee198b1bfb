package wan

import (
	"net"
	"time"
)

// When a quiet connection recovers from a lost packet, BBR can mistake the rate of its few messages for the bandwidth of the path.
// It raises that estimate by only a quarter in eight round trips, so the next large message takes seconds, and the publishes of a
// confirmed log time out behind it. Restarting BBR returns it to its startup phase, which doubles the rate in each round trip, as
// other algorithms do after an idle period.
const (
	startupCheckInterval = 300 * time.Millisecond
	// At sufficientRate, in bytes per second, a large message is sent sooner than the startup phase would send it.
	sufficientRate = 4e6
)

// startupState tracks one connection. BBR never lowers its pacing rate during the startup phase.
type startupState struct {
	highestRate uint64 // since the last restart
	wasQuiet    bool
}

// needsRestart records a sample, and reports whether BBR has settled on a low rate although no data was waiting.
func (s *startupState) needsRestart(c Counters) bool {
	restart := s.wasQuiet && c.pacingRate < min(s.highestRate, sufficientRate)
	s.wasQuiet = c.Unsent == 0
	s.highestRate = max(s.highestRate, c.pacingRate)
	return restart
}

// keepReady restarts BBR if the connection's counters call for that.
func (s *startupState) keepReady(conn *net.TCPConn, c Counters) {
	if s.needsRestart(c) {
		restartBBR(conn)
		c, _ = ReadCounters(conn) // after an error, the next check forgets the connection
		s.highestRate = c.pacingRate
	}
}
