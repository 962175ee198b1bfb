package replication

import (
	"fmt"
	"slices"

	"geomq/geo"
	"geomq/mirror"
)

// linkProgress judges a link by successive samples of its status.
type linkProgress struct {
	slave   bool
	applied geo.Offset
	failure error // why the last session ended, unless the link has worked since
}

// check returns why the link has copied nothing since the last sample. It returns nil if there was nothing to copy, or if
// the status shows the cause in another way.
func (p *linkProgress) check(s mirror.LinkStatus) error {
	advanced := s.Applied != p.applied
	p.applied = s.Applied
	switch {
	case advanced || s.State == mirror.StateHalted:
		p.failure = nil
	case s.State == mirror.StateStreaming:
		return p.checkSession(s)
	case p.isFailure(s.Cause):
		p.failure = fmt.Errorf("%s (%s)", s.Reason, s.Cause)
	default:
		p.failure = nil
	}
	return p.failure
}

// checkSession judges a session that has applied nothing. A link that cannot store entries is also streaming at the
// start of each attempt, so that state alone is not a success.
func (p *linkProgress) checkSession(s mirror.LinkStatus) error {
	lag, _, known := s.Lag()
	caughtUp := known && lag == 0
	rateLimited := s.Unpaid > 0
	silentMaster := func(h mirror.HolderStatus) bool { return h.Origin && !h.Told }
	switch {
	case p.slave && !s.Origin && slices.ContainsFunc(s.Holders, silentMaster):
		return fmt.Errorf("the master does not respond, and %s has sent no newer entries", s.From)
	case caughtUp || rateLimited:
		p.failure = nil
	case p.slave && p.failure == nil:
		return fmt.Errorf("its link is connected, but has stored nothing after offset %d", s.Applied)
	}
	return p.failure
}

func (p *linkProgress) isFailure(cause mirror.Cause) bool {
	switch cause {
	case "", mirror.CauseDone, mirror.CauseNoLog: // regions add a log at different times
		return false
	case mirror.CauseLost, mirror.CauseSilent, mirror.CauseAnswering, mirror.CauseStale:
		return p.slave // the status lists disconnected links between regions, and assesses their lag
	}
	return true
}
