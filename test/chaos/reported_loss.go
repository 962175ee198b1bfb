package chaos

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"geomq/geo"
	"geomq/internal/testkit"
)

// reportedLoss matches the event in which an origin reports that messages in the middle of its log are lost in all
// regions.
var reportedLoss = regexp.MustCompile(`acknowledged messages of ` + Log + `@(\S+), offsets ([0-9…, ]+), are lost`)

// AllowReportedLoss reads the lost offsets from `geomq events`. Evaluate treats them as holes and counts their
// acknowledged messages as lost.
func (w *Workload) AllowReportedLoss(t testing.TB, r *Regions) {
	t.Helper()
	for _, s := range r.sites {
		out, _ := testkit.Run(t, "events", "--kind", "log.deleted", "--admin", s.Admin)
		for origin, ranges := range parseReportedLoss(out) {
			for _, lost := range ranges {
				w.lost[origin] = w.lost[origin].Add(lost)
			}
		}
	}
}

func parseReportedLoss(events string) map[string]geo.Ranges {
	found := map[string]geo.Ranges{}
	for _, match := range reportedLoss.FindAllStringSubmatch(events, -1) {
		for span := range strings.SplitSeq(match[2], ", ") {
			var r geo.Range
			if n, _ := fmt.Sscanf(span, "%d…%d", &r.First, &r.Last); n == 1 {
				r.Last = r.First
			}
			found[match[1]] = found[match[1]].Add(r)
		}
	}
	return found
}
