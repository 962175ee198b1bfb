package confirmations

import (
	"fmt"
	"strings"
	"time"

	"geomq/geo"
)

// explain describes the result of outage.
func (t *tracker) explain(cause obstacle, now time.Time) string {
	if cause == lagging {
		return fmt.Sprintf("other regions have not confirmed offset %d within %s", t.overdue, t.Timeout)
	}
	needs := "it needs the confirmation of " + otherRegions(t.Regions)
	if len(t.others) < t.Regions {
		return fmt.Sprintf("%s, but removals have left it with %d (add a region, or change the log's option confirm)", needs, len(t.others))
	}
	var silent, unsynced []geo.Region
	for _, region := range t.others {
		switch {
		case t.isConfirming(region, now):
		case now.Sub(t.replicas[region].at) < t.silence:
			unsynced = append(unsynced, region)
		default:
			silent = append(silent, region)
		}
	}
	var reasons []string
	if len(silent) > 0 {
		reasons = append(reasons, "it has no link to "+geo.Names(silent))
	}
	if len(unsynced) > 0 {
		reasons = append(reasons, "the log lacks flush: sync in "+geo.Names(unsynced))
	}
	return needs + ", and " + strings.Join(reasons, ", and ")
}

func otherRegions(n int) string {
	if n == 1 {
		return "1 other region"
	}
	return fmt.Sprintf("%d other regions", n)
}
