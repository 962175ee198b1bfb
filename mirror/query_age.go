package mirror

import (
	"context"
	"fmt"
	"time"

	"geomq/geo"
)

// QueryAge asks the origin of log, on behalf of region self, for the age of the entry at offset. The origin measures it by its
// own clock, so the result does not depend on clock skew. It is accurate to within half the round trip.
func QueryAge(ctx context.Context, a Querier, log geo.CommitLog, self geo.Region, offset geo.Offset) (time.Duration, error) {
	behind := offset - 1
	s, elapsed, err := queryHolder(ctx, a, log.Origin, log, Query{Log: log.Stream(), To: self, Behind: &behind})
	if err != nil {
		return 0, err
	}
	if s.Age == nil || s.Extent.First > offset { // otherwise Age belongs to a later entry
		return 0, fmt.Errorf("%s does not know the age of offset %d of %s", log.Origin, offset, log)
	}
	return *s.Age + elapsed/2, nil
}
