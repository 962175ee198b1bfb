package main

import (
	"strings"
	"testing"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/admin/api"
)

func TestSparkline(t *testing.T) {
	lags := func(seconds ...float64) (all []*float64) {
		for _, s := range seconds {
			if all = append(all, &s); s < 0 {
				all[len(all)-1] = nil
			}
		}
		return all
	}
	dots := strings.Repeat("·", 30)
	for want, seconds := range map[string][]*float64{
		dots:                       nil,
		dots[:28*len("·")] + "▁▂":  lags(0.3, 0.4, 5, 0.1, 9, -1, 0.1, 0.1),
		dots[:27*len("·")] + "▁·█": lags(0.3, -1, -1, -1, -1, 1e6, 0.1, 0.1, 0.1),
	} {
		if got := sparkline(seconds, 5); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestTopShowsLag(t *testing.T) {
	st := unhealthyStatus()
	history := api.LagHistory{Curves: []api.LagCurve{{From: "us-east", To: "eu-west", Seconds: []*float64{new(float64)}}}}
	text := strings.Join(copyTable(st, history).Lines(term.Fixed(nil, 200, 50, false)), "\n")
	contains(t, text, "LAST HOUR", "us-east", "eu-west", "·▁", "halted", "unknown")
}

func TestTopReportsAnUnreachableOrigin(t *testing.T) {
	st := unhealthyStatus()
	for i := range st.Regions {
		if st.Regions[i].Name == "us-east" {
			st.Regions[i].State = api.RegionUnreachable
		}
	}
	for line := range strings.Lines(strings.Join(copyTable(st, api.LagHistory{}).Lines(term.Fixed(nil, 200, 50, false)), "\n")) {
		if strings.HasPrefix(line, "us-east") && strings.Contains(line, "streaming") {
			t.Errorf("a replica is streaming: %s", line)
		}
	}
}

func TestReplicasInAnUnreachableRegionAreListed(t *testing.T) {
	d := newDeployment(t, 9)
	d.regions["eu-west"].stop()
	contains(t, runAgainst(t, d, "link", "explain", "us-east:eu-west").out, "eu-west does not respond: start its nodes")
	_, row, _ := strings.Cut(runAgainst(t, d, "top", "--watch=false").out, "us-east  eu-west   unknown")
	row, _, _ = strings.Cut(row, "\n")
	contains(t, row, "  unreachable")
	if r := runAgainst(t, d, "link", "show", "ORDERS", "--region", "eu-west"); r.code != exitFailed || !strings.Contains(r.err, "eu-west is unreachable") {
		t.Errorf("%+v", r)
	}
}

// A paused link receives no updates from its source.
func TestAllCommandsShowTheLagOfAPausedLink(t *testing.T) {
	d := newDeployment(t, 109)
	ap := d.regions["ap-south"]
	ap.last = 9
	ap.change = func(st *api.Status) {
		l := &st.Links[0]
		l.State, l.Cause, l.LagEntries, l.LagBytes, l.LagSeconds = api.LinkWaiting, api.LinkPaused, nil, nil, new(40.0)
	}
	for _, command := range []string{"status", "link ls", "link show ORDERS --region ap-south", "top --watch=false"} {
		text := runAgainst(t, d, strings.Fields(command)...).out
		if !strings.Contains(text, "100") || strings.Contains(text, "unknown") {
			t.Errorf("%s does not show the lag:\n%s", command, text)
		}
	}
}
