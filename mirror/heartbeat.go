package mirror

import "time"

// untilHeartbeat returns the time until a session's next tick, which is between half a period and a whole one. Within
// three ticks, all sessions with that period tick together. Idle links then share their wakeups and their queries to the
// broker.
func untilHeartbeat(period time.Duration) time.Duration {
	wait := period - time.Duration(time.Now().UnixNano())%period
	if wait <= period/2 {
		return period * 3 / 4
	}
	return wait
}
