package apiserver

import (
	"strings"
	"testing"

	"geomq/internal/admin/api"
)

// The problems of a status may name the logs of other teams.
func TestTeamLearnsThatItsStatusIsIncomplete(t *testing.T) {
	var team visible
	if shown := team.status(api.Status{}); len(shown.Problems) > 0 {
		t.Errorf("a complete status has the problems %q", shown.Problems)
	}
	shown := team.status(api.Status{Problems: []string{"us-east/us-east-1: cannot read PAYROLL@us-east"}})
	if len(shown.Problems) != 1 || strings.Contains(shown.Problems[0], "PAYROLL") {
		t.Errorf("an incomplete status has the problems %q", shown.Problems)
	}
}
