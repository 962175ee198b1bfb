package main

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestPlan(t *testing.T) {
	args := []string{"plan", "--rate", "5k/s", "--size", "1KiB", "--rtt", "80ms", "--outage", "12h"}
	r := newCLI(nil).run(t.Context(), append(args, "--price", "0.02")...)
	if r.code != exitOK {
		t.Fatal(r.err)
	}
	contains(t, r.out, "5,000 messages/s of 1KiB in 3 of 3 regions", "each link", "Mbit/s to catch up within 1h after 12h", "as measured with JSON events", "retention: {max_age: 20h}", "at 0.02 per GB")
	r = newCLI(nil).run(t.Context(), append(args, "--json", "--regions", "1")...)
	var reported struct {
		Link   map[string]float64
		Month  *float64 `json:"bytes_per_month"`
		Doubts []string
	}
	if err := json.Unmarshal([]byte(r.out), &reported); err != nil || reported.Link["steady"] != 0 || reported.Month == nil || *reported.Month != 0 || len(reported.Doubts) != 1 {
		t.Errorf("%v: %+v", err, r)
	}
}

func TestPlanReportsAllFlagErrors(t *testing.T) {
	r := newCLI(nil).run(t.Context(), "plan", "--rate", "5 MB/s", "--size", "1KX", "--rtt", "80", "--log", "a b")
	if r.code != exitUsage || strings.Contains(r.err, "panic") {
		t.Errorf("%+v", r)
	}
	contains(t, r.err, "--rate: ", "5k/s", "--size: ", "units are B, KiB", "--rtt: ", "has no unit", "--outage is missing", "--log: ")
	if r := newCLI(nil).run(t.Context(), "plan", "--rate", "5", "--size", "5", "--rtt", "1ms", "--outage", "1h", "--writers", "9"); r.code != exitUsage || !strings.Contains(r.err, "9 of 3 regions") {
		t.Errorf("%+v", r)
	}
}

func TestPlanShowsMemoryAndRebuild(t *testing.T) {
	args := []string{"plan", "--rate", "1k/s", "--size", "100B", "--rtt", "80ms", "--outage", "9h"}
	r := newCLI(nil).run(t.Context(), args...)
	contains(t, r.out, "Memory", "at least 10", "about 30")
	r = newCLI(nil).run(t.Context(), append(args, "--json")...)
	var reported struct {
		Memory  float64 `json:"memory_bytes"`
		Rebuild map[string]float64
	}
	if err := json.Unmarshal([]byte(r.out), &reported); err != nil || reported.Memory != 319<<20 ||
		reported.Rebuild["own_log_seconds"] != 600 || reported.Rebuild["all_logs_seconds"] != 1800 {
		t.Errorf("%v: %+v", err, r)
	}
	contains(t, newCLI(nil).run(t.Context(), append(args, "--regions", "1")...).out, "restore a backup")
}
