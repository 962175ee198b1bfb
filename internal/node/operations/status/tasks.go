package status

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
)

// maxCauseLength limits the characters of an error in a problem's text.
const maxCauseLength = 400

// TaskProblems describes the lasting failures of a node's tasks.
func TaskProblems(region geo.Region, node string, failures []sys.Failure) (all []api.Problem) {
	for _, f := range failures {
		text := fmt.Sprintf("for %s, %s/%s has failed to %s", api.FormatAge(time.Since(f.Since)), region, node, f.Name)
		subject := cmp.Or(f.Log, f.Peer)
		if f.Others > 0 {
			subject += fmt.Sprintf(" and %d more", f.Others)
		}
		if subject != "" {
			text += " (" + subject + ")"
		}
		cause := strings.ReplaceAll(strings.TrimSpace(f.Err.Error()), "\n", "; ")
		text += fmt.Sprintf(": %.*s; fix that cause, and restart the node if the failure continues", maxCauseLength, cause)
		all = append(all, api.Problem{Kind: api.ProblemTask, Grave: true, Region: region, Node: node, Log: f.Log, Text: text})
	}
	return all
}
