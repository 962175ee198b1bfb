package replication

import (
	"context"
	"slices"
	"time"

	"geomq/geo"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

// slavePollInterval is how often a master whose link has lost its origin queries its slaves.
const slavePollInterval = time.Second

// slaveHolders finds the slaves from which a master must pull another region's confirmed log. A slave may have confirmed
// entries as a former master, or as a named successor that was not elected. If the origin is then lost, it has the only copy.
//
// A slave is a holder only while it is ahead. Otherwise the link would count as streaming although its region is cut off.
type slaveHolders struct {
	copy  *Copy
	ahead []geo.Region // owned by awaitChange while that runs
}

// awaitChange blocks until it has changed s.ahead, or ctx is cancelled. A change restarts the link, so there is none while
// the link makes progress or streams from the origin.
func (s *slaveHolders) awaitChange(ctx context.Context) {
	c := s.copy
	for sys.Tick(ctx, slavePollInterval) {
		needed := c.Current().Confirm.Enabled() && c.manager.Role.Permit() == nil
		if !needed && len(s.ahead) == 0 {
			continue
		}
		before := c.Link.Status()
		if before.Origin && before.State == mirror.StateStreaming {
			continue
		}
		var ahead []geo.Region
		if needed {
			ahead = s.beyond(ctx, before.Applied)
		}
		if slices.Equal(ahead, s.ahead) {
			continue
		}
		// The same entries may be in flight from another region.
		if sys.Sleep(ctx, slavePollInterval) && c.Link.Status().Applied == before.Applied {
			s.ahead = ahead
			return
		}
	}
}

// beyond returns the reachable slaves whose replicas end after an offset.
func (s *slaveHolders) beyond(ctx context.Context, last geo.Offset) (ahead []geo.Region) {
	c := s.copy
	for _, slave := range logs.Siblings(c.manager.Config) {
		query, cancel := context.WithTimeout(ctx, logs.SlowQueryTimeout)
		state, _, err := mirror.QueryHolder(query, c.Querier, slave, c.ID, c.Region)
		cancel()
		if err == nil && state.Ready && state.Extent.Last > last {
			ahead = append(ahead, slave)
		}
	}
	return ahead
}
