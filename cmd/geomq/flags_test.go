package main

import (
	"strings"
	"testing"
)

func TestFlagValuesAreNormalized(t *testing.T) {
	for line, want := range map[string]string{
		"import --format CSV":             "csv",
		"import --key Page":               "Page",
		"server --log-format JSON":        "json",
		"link set --compression S2":       "s2",
		"user add --admin View":           "view",
		"events --kind Log.Epoch,LINK":    "[log.epoch,link]",
		"sub --from Beginning":            "beginning",
		"sub --from 2026-03-01T12:00:00Z": "2026-03-01T12:00:00Z",
		"group reset --to 5M":             "5M",
		"log admit --for 1d":              "24h0m0s",
		"group create --backoff 1S,2min":  "[1s,2m0s]",
	} {
		cmd, args, err := newRoot(newCLI(nil).app).Find(strings.Fields(line))
		if err != nil {
			t.Fatal(err)
		}
		err = cmd.ParseFlags(args)
		if got := cmd.Flag(strings.TrimPrefix(args[0], "--")).Value.String(); err != nil || got != want {
			t.Errorf("%s: got %q, %v, want %q", line, got, err, want)
		}
	}
}
