package wan

import (
	"context"
	"time"

	"geomq/internal/base/sys"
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

// Run keeps the connections ready for bursts until ctx is cancelled.
func (s *Sockets) Run(ctx context.Context) {
	for sys.Tick(ctx, startupCheckInterval) {
		s.check()
	}
}

func (s *Sockets) check() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, socket := range s.byID {
		if !socket.bbr {
			continue
		}
		counters, err := ReadCounters(socket.conn)
		if err != nil {
			delete(s.byID, id)
		} else if socket.startup.needsRestart(counters) {
			restartBBR(socket.conn)
			counters, _ = ReadCounters(socket.conn) // after an error, the next check forgets the connection
			socket.startup.highestRate = counters.pacingRate
		}
	}
}
