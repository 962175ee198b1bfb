package jsapi

import (
	"fmt"
	"strings"
)

// Member is a broker that counts for the quorum of the meta group.
type Member struct {
	ID string // in Raft groups
	// Name equals ID if this server has not been connected to the broker since it started.
	Name string
}

// ParsePlaceholder returns the ID in the text that a stream's info has instead of the name of a member, if the server has
// not been connected to it since it started.
func ParsePlaceholder(name string) (id string, ok bool) {
	rest, ok := strings.CutPrefix(name, "Server name unknown at this time (peerID: ")
	return strings.TrimSuffix(rest, ")"), ok
}

// Assignment describes the placement of a stream.
type Assignment struct {
	Account, Stream string
	Replicas        int
	// Home is the broker that the stream's placement requires, if any.
	Home string
	// OfClient is set unless geomq manages the stream.
	OfClient bool
	// Moving is set while JetStream changes the stream's brokers.
	Moving bool
}

// LeaderlessError reports a stream whose copies are unknown, because no leader has described it.
type LeaderlessError struct{ Account, Stream string }

func (e *LeaderlessError) Error() string {
	return fmt.Sprintf("the stream %s of account %s has no leader", e.Stream, e.Account)
}
