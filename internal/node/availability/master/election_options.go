package master

import (
	"fmt"
	"slices"
	"time"

	"geomq/geo/lease"
	"geomq/geo/vote"
)

// electionOptions are the settings on which all parties of an election must agree.
type electionOptions struct {
	// Voters are the initial voters. Holders store the logs.
	Voters  []vote.PeerID `json:"voters"`
	Holders []vote.PeerID `json:"holders"`
	// Logs are not sent, because only a candidate needs them. large is set if they exceed the limit of 0.5.0.
	Logs  []string `json:"-"`
	large bool
	Lease lease.Options `json:"lease"`
	// Silence, Timeout and Margin are passed to vote.Config.
	Silence time.Duration `json:"silence"`
	Timeout time.Duration `json:"patience"`
	Margin  uint64        `json:"margin"`
}

// heartbeat returns the polling interval when nothing changes.
func (o electionOptions) heartbeat() time.Duration {
	return max(o.Lease.Length/10, 20*time.Millisecond)
}

// differs describes how other differs from t, or returns "".
func (o electionOptions) differs(other electionOptions) string {
	switch {
	case !sameParties(o.Voters, other.Voters):
		return fmt.Sprintf("the voters are %v here and %v there", o.Voters, other.Voters)
	case !sameParties(o.Holders, other.Holders):
		return fmt.Sprintf("the nodes of the group are %v here and %v there", o.Holders, other.Holders)
	case o.Lease != other.Lease:
		return fmt.Sprintf("leases last %v here and %v there", o.Lease.Length, other.Lease.Length)
	}
	return ""
}

func sameParties(a, b []vote.PeerID) bool {
	a, b = slices.Clone(a), slices.Clone(b)
	slices.Sort(a)
	slices.Sort(b)
	return slices.Equal(a, b)
}
