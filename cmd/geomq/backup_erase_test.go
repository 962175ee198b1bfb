package main

import (
	"encoding/json"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"geomq/internal/testkit/must"
)

func TestBackupEraseAsksAndReports(t *testing.T) {
	t.Parallel()
	data, backups, single := startDev(t), t.TempDir(), filepath.Join(t.TempDir(), "single.tar")
	do := func(want int, answer string, line ...string) result {
		t.Helper()
		c := newCLI(nil)
		c.in = strings.NewReader(answer)
		r := c.run(t.Context(), line...)
		if r.code != want {
			t.Fatalf("geomq %s: exit code %d, want %d\n%s%s", strings.Join(line, " "), r.code, want, r.out, r.err)
		}
		return r
	}
	for _, customer := range []string{"anna", "bert", "anna", "carl"} {
		do(exitOK, "", "pub", "orders."+customer, "address", "--region", "tokyo", "--confirm", "1", "--dev", data)
	}
	do(exitOK, "", "backup", backups, "--region", "tokyo", "--dev", data)
	do(exitOK, "", "backup", backups, "--region", "paris", "--dev", data)
	do(exitOK, "", "backup", single, "--dev", data)

	before := treeOf(t, backups)
	anna := []string{"backup", "erase", backups, "ORDERS", "--subject", "orders.anna"}
	contains(t, do(exitOK, "", append(anna, "--dry-run")...).out, "nothing has been changed yet", "2 backups searched, 2 to change")
	contains(t, do(exitRefused, "n\n", anna...).err, "Proceed?")
	contains(t, do(exitFailed, "", "backup", "erase", backups, "BILLS", "--subject", "orders.anna", "--yes").err, "none at this address has BILLS")
	contains(t, do(exitFailed, "", "backup", "erase", t.TempDir(), "ORDERS@tokyo", "1", "--yes").err, "no such backup")
	if !maps.Equal(before, treeOf(t, backups)) {
		t.Error("the backups have changed without a confirmation")
	}

	contains(t, do(exitOK, "y\n", anna...).out, "2 backups searched, 2 changed")
	var outcome erasureOutcome
	must.NoError(t, json.Unmarshal([]byte(do(exitOK, "", "backup", "erase", backups, "ORDERS@tokyo", "4", "--yes", "--json").out), &outcome))
	if len(outcome.Backups) != 2 || outcome.Backups[0].Messages != 1 || outcome.Left == nil {
		t.Errorf("got %+v", outcome)
	}
	for _, region := range []string{"tokyo", "paris"} {
		do(exitOK, "", "backup", "check", backups, "--region", region)
		left := subMessages(t, do(exitOK, "", "sub", "ORDERS", "--backup", backups, "--backup-region", region, "--json").out)
		if len(left) != 1 || left[0].Subject != "orders.bert" {
			t.Errorf("the backup of %s has %v", region, left)
		}
	}
	r := do(exitFailed, "", "backup", "erase", single, "ORDERS@tokyo", "1-2", "--yes")
	contains(t, r.out+r.err, "it has 2 of the messages, but a .tar file cannot be changed", "may remain in 1 object")
}

func TestBackupEraseRejectsUnclearSelections(t *testing.T) {
	for line, want := range map[string]string{
		"ORDERS":                                  "either OFFSETS or --subject",
		"ORDERS@us-east 7 --subject orders.a":     "either OFFSETS or --subject",
		"ORDERS 7":                                "with its origin",
		"ORDERS@all --subject orders.a":           "with its origin",
		"GEOMQ@us-east 7":                         "own records",
		"KV1=conf@us-east 7":                      "need --subject",
		"ORDERS --subject orders.a --before 1200": "neither a time",
	} {
		r := newCLI(nil).run(t.Context(), strings.Fields("backup erase backups "+line)...)
		if r.code != exitUsage || !strings.Contains(r.err, want) {
			t.Errorf("%s: exit code %d: %s", line, r.code, r.err)
		}
	}
}
