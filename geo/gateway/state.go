package gateway

// State is the gateway's assessment of a backend. It appears in status output and metrics.
type State string

const (
	// StateUnknown means that the backend has not answered yet.
	StateUnknown State = "unknown"
	// StateUp means that it is healthy.
	StateUp State = "up"
	// StateSuspect means that the last probe or connection attempt failed.
	StateSuspect State = "doubtful"
	// StateUnready means that its server responds, but its node reports that it is not ready, or another
	// region serves its logs better.
	StateUnready State = "unready"
	// StateReturning means that it is healthy, but its region is still catching up.
	StateReturning State = "returning"
	// StateRecovering means that it responds again, but is on probation.
	StateRecovering State = "recovering"
	// StateRefusing means that it refuses connections.
	StateRefusing State = "refusing"
	// StateDead means that it has been unresponsive for too long.
	StateDead State = "dead"
	// StateDraining means that it gets no new clients, and existing ones are moved.
	StateDraining State = "draining"
	// StateLapsed means that its lease has expired.
	StateLapsed State = "lapsed"
	// StateFenced means that it must not be used.
	StateFenced State = "fenced"
)

// States returns all states.
func States() []State {
	return []State{
		StateUnknown, StateUp, StateSuspect, StateUnready, StateReturning, StateRecovering,
		StateRefusing, StateDead, StateDraining, StateLapsed, StateFenced,
	}
}

// never is the tier of backends that get no clients.
const never = 4

// tier ranks states for routing: 0 is healthy, 1 is degraded but accepts publishes, 2 responds but may reject them, and
// 3 is a last resort, tried in case the gateway's assessment is wrong.
func (s State) tier() int {
	switch s {
	case StateUp, StateSuspect, StateUnknown:
		return 0
	case StateRecovering, StateReturning:
		return 1
	case StateUnready:
		return 2
	case StateRefusing, StateDead:
		return 3
	}
	return never
}
