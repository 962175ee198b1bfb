package main

import (
	"strings"
	"testing"

	"geomq/internal/admin/api"
)

func TestLogShowHasRecoveryProgressAndSubjects(t *testing.T) {
	percent, remaining := 42, 720.0
	logs := []api.Log{{
		Stream: "ORDERS@us-east", State: api.LogOpening, Subjects: 2_000_000,
		Opening: &api.Opening{State: "pulling", Percent: &percent, RemainingSeconds: &remaining},
	}}
	text := strings.Join(logDetails(newCLI(nil).app.out, &api.Status{}, logs), "\n")
	contains(t, text, "42 % fetched, about 12 min remaining", "about 2,000,000 distinct")
}

func TestLogShowOfEmptyLog(t *testing.T) {
	logs := []api.Log{{Stream: "ORDERS@us-east", State: api.LogOpen, First: 1}}
	contains(t, strings.Join(logDetails(newCLI(nil).app.out, &api.Status{}, logs), "\n"), "none; the next is 1")
}
