package private

import (
	"time"
	_ "unsafe" // for go:linkname
)

// Raft timing for a region's brokers. By default the server starts an election 4 to 9 seconds after the leader's last
// heartbeat, which is sent every one to two seconds. There is no option for this, so init sets the server's variables.
// The ratios are unchanged: a leader must miss at least two heartbeats. A spurious election costs a fraction of a
// second and loses nothing, because Raft's safety does not depend on timing.
const (
	heartbeatInterval  = 250 * time.Millisecond
	minElectionTimeout = 1 * time.Second
	maxElectionTimeout = 2 * time.Second
)

//go:linkname serverHeartbeat github.com/nats-io/nats-server/v2/server.hbInterval
var serverHeartbeat time.Duration

//go:linkname serverMinElection github.com/nats-io/nats-server/v2/server.minElectionTimeout
var serverMinElection time.Duration

//go:linkname serverMaxElection github.com/nats-io/nats-server/v2/server.maxElectionTimeout
var serverMaxElection time.Duration

// serverDefaults are the server's values before init. A variable that a new version has removed reads as 0, and setting
// it has no effect.
var serverDefaults = [...]time.Duration{serverHeartbeat, serverMinElection, serverMaxElection}

func init() {
	serverHeartbeat, serverMinElection, serverMaxElection = heartbeatInterval, minElectionTimeout, maxElectionTimeout
}
