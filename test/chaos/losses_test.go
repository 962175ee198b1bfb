package chaos

import (
	"strings"
	"testing"

	"geomq/internal/testkit"
)

// possibleLoss is part of the problem that geomq status reports until an operator accepts it.
const possibleLoss = "may have lost acknowledged messages"

// acceptReportedLoss does what an operator does if the output of geomq status reports a possible loss. It is only for
// faults that can cause one. If the command fails, so does the next status.
func acceptReportedLoss(t testing.TB, status, admin string) {
	t.Helper()
	if strings.Contains(status, possibleLoss) {
		out, code := testkit.Run(t, "log", "accept-loss", "--yes", "--admin", admin)
		t.Logf("geomq log accept-loss exits with %d:\n%s", code, out)
	}
}
