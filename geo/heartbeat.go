package geo

import "time"

// LastHeartbeat is the last heartbeat received from a CommitLog's origin. The origin may have kept running for an unknown
// time afterwards, so anything derived from it is an estimate and not a bound.
type LastHeartbeat struct {
	// At is when it arrived, by the receiver's clock, or zero if none has.
	At time.Time `json:"at"`
	// Last is the log's last offset at that time.
	Last Offset `json:"last"`
	// Unheard estimates, from the origin's rate, how many entries it accepted before the next heartbeat was due.
	Unheard uint64 `json:"unheard"`
	// Queried is a later last offset that a query has found, or 0. Unheard includes the entries up to it.
	Queried Offset `json:"queried,omitempty"`
	// Window is the time from the receiver's newest entry, or from the heartbeat if it was caught up, until the next
	// heartbeat was due. It is 0 if unknown.
	Window time.Duration `json:"window"`
}

// Beyond estimates how many entries the origin had after end, if it failed before its next heartbeat.
func (h LastHeartbeat) Beyond(end Offset) uint64 {
	if h.Last <= end {
		return h.Unheard
	}
	return uint64(h.Last-end) + h.Unheard
}
