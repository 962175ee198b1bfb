package master

import (
	"fmt"
	"time"

	"geomq/internal/admin/api"
)

// shared is the state common to all components of a Member.
type shared struct {
	Deps
	election *Election
}

// Master returns the region's master as known to this node, or "".
func (s *shared) Master() string {
	master, _, _ := s.election.Master()
	return string(master)
}

// Settled reports whether the region has a master.
func (s *shared) Settled() bool { return s.Master() != "" }

// Elected reports whether this node holds the lease. Its logs may not be open yet.
func (s *shared) Elected() bool { return s.Master() == s.Config.Node }

// CheckLeader implements logs.Role. Only the master executes operations.
func (s *shared) CheckLeader() error {
	if s.Elected() {
		return nil
	}
	return fmt.Errorf("%w: %s is not the master of %s now", api.ErrElsewhere, s.Config.Node, s.Config.Region)
}

// Lease returns the remaining time of this node's lease. elected is always true.
func (s *shared) Lease() (left time.Duration, elected bool) {
	master, until, _ := s.election.Master()
	if string(master) != s.Config.Node {
		return 0, true
	}
	return max(time.Until(until), 0), true
}

// Changed returns a channel that is closed when the master may have changed.
func (s *shared) Changed() <-chan struct{} {
	_, _, changed := s.election.Master()
	return changed
}
