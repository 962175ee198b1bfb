package main

import (
	"context"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// golden compares text with testdata/NAME.txt.
func golden(t *testing.T, name, text string) {
	t.Helper()
	path := filepath.Join("testdata", name+".txt")
	if *update {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if text != string(want) {
		t.Errorf("%s differs; look at the diff, then run with -update\ngot:\n%s\nwant:\n%s", path, text, want)
	}
}

// unhealthyStatus returns a status with many problems: an unreachable region, an unconfigured one, a halted link, a
// link with unknown lag, a log in conflict, several queues, and text with an escape sequence.
func unhealthyStatus() *api.Status {
	at := func(ago time.Duration) time.Time { return noon.Add(-ago) }
	node := func(region geo.Region, answering bool) api.Node {
		return api.Node{
			Region: region, Name: string(region) + "-1", Version: "1.2.3", Started: at(26 * time.Hour), Answering: answering,
			NATS: "nats://" + string(region) + ".example:4222", Admin: "http://" + string(region) + ".example:8300",
		}
	}
	st := &api.Status{
		API: "v1", At: noon, Region: "us-east", Node: "us-east-1",
		Regions: []api.Region{
			{Name: "us-east", Configured: true, State: api.RegionUp, Nodes: []api.Node{node("us-east", true)}},
			{Name: "eu-west", Configured: true, State: api.RegionUnreachable, Nodes: []api.Node{node("eu-west", false)}},
			{Name: "ap-south", Configured: true, State: api.RegionUnknown},
			{Name: "guest", State: api.RegionUp, Nodes: []api.Node{node("guest", true)}},
		},
		Logs: []api.Log{
			{Log: "ORDERS", Queue: "0", Origin: "us-east", Region: "eu-west", Role: api.RoleReplica, Stream: "ORDERS@us-east",
				First: 1, Last: 38_832, Entries: 38_832, Bytes: 16_931_840, LastTime: at(800 * time.Millisecond), Epoch: 1,
				SealedTo: 37_888, Mode: "single", Flush: "async", State: api.LogOpen,
				Epochs: geo.Epochs{{Number: 1, First: 1}, {Number: 2, PrevEnd: 20_000, First: 31_001}}, Holes: 11_003, Deletions: 2,
				Damaged: geo.Ranges{{First: 1_025, Last: 2_048}}, Gaps: geo.Ranges{{First: 5, Last: 9}},
				Scrub:  &api.Scrub{Blocks: 37, Failures: 2, Repaired: 1, Round: at(time.Hour)},
				Ledger: &api.LedgerCount{Entries: 3, Open: 1}},
			{Log: "ORDERS", Queue: "0", Origin: "us-east", Region: "us-east", Role: api.RoleOrigin, Stream: "ORDERS@us-east",
				First: 1, Last: 39_244, Entries: 39_244, Bytes: 17_110_384, LastTime: at(2 * time.Millisecond), Epoch: 1,
				SealedTo: 38_912, Mode: "single", Flush: "async", State: api.LogOpening, Topics: []geo.Topic{"orders.>"}, Regions: threeRegions,
				Opening: &api.Opening{State: "waiting", Text: "ORDERS@us-east is closed: its newest entries may be lost. It waits for ap-south.", Since: at(12 * time.Second),
					Silent: []geo.Region{"ap-south"}, Until: noon.Add(18 * time.Second), From: "eu-west", Pulled: 39_244, Through: 39_300}},
			{Log: "BILLS", Queue: "1", Origin: "us-east", Region: "us-east", Role: api.RoleOrigin, Stream: "BILLS-1@us-east",
				Mode: "sync", Flush: "sync", State: api.LogConflict,
				Problem: "a stream of that name has max_age 1h where 7d is configured; rename or delete it\x1b[2J"},
		},
		Links: []api.Link{
			{Log: "ORDERS", Queue: "0", Stream: "ORDERS@us-east", Origin: "us-east", From: "us-east", To: "eu-west", Node: "eu-west-1", State: api.LinkStreaming,
				Since: at(time.Hour), Applied: 38_832, Head: 39_244, LagEntries: new(uint64(412)), LagBytes: new(uint64(179_632)), LagSeconds: new(0.8),
				Entries: 38_832, WireBytes: 2_951_232, RawBytes: 16_931_840, Reconnects: 2, RTTSeconds: new(0.081), Refused: map[string]uint64{"lost": 2, "damaged": 1}},
			{Log: "ORDERS", Queue: "0", Stream: "ORDERS@us-east", Origin: "us-east", From: "eu-west", To: "guest", Node: "guest-1", State: api.LinkStreaming,
				Since: at(time.Minute), Applied: 38_832, Head: 38_832, LagEntries: new(uint64(0)), LagBytes: new(uint64(0)), LagSeconds: new(0.8),
				NotOrigin: "us-east does not answer since 11:58:00", Switches: 1, Holders: []api.LinkHolder{
					{Region: "us-east", Asked: at(time.Second), Problem: "no answer", Avoided: noon.Add(7 * time.Second)},
					{Region: "eu-west", Last: 38_832, Asked: at(time.Second), RTTSeconds: new(0.03)}, {Region: "ap-south", Last: 12}}},
			{Log: "ORDERS", Queue: "0", Stream: "ORDERS@us-east", Origin: "us-east", From: "us-east", To: "ap-south", Node: "ap-south-1", State: api.LinkWaiting,
				Since: at(12 * time.Second), Applied: 12, Reason: "no node of region us-east answers; trying again in 4 s"},
			{Log: "BILLS", Queue: "1", Stream: "BILLS-1@us-east", Origin: "us-east", From: "us-east", To: "eu-west", State: api.LinkHalted, Since: at(3 * time.Minute),
				Cause: "trimmed", Reason: "retention removed offsets 1 to 6 at us-east", Missing: geo.Ranges{{First: 1, Last: 6}}},
		},
		Disks:    []api.Disk{{Region: "guest", Node: "guest-1", State: api.DiskLow, Free: 8, Total: 100, StopReplicas: 10, FenceOrigins: 5}},
		Problems: []string{"eu-west: no answer from http://eu-west.example:8300"},
	}
	st.Verdict = assess.Assess(*st)
	return st
}

func rendered(lines []string) string { return strings.Join(lines, "\n") + "\n" }

func TestTablesOfAnUnhealthyStatus(t *testing.T) {
	pipe := term.Output{Writer: &strings.Builder{}}
	regions, logs, links := view{lines: func(out term.Output, st *api.Status) []string { return regionTable(st).Lines(out) }},
		view{lines: func(out term.Output, st *api.Status) []string {
			return append(logTable(st).Lines(out), logNotes(out, st)...)
		}},
		view{lines: func(out term.Output, st *api.Status) []string {
			return append(linkTable(st).Lines(out), linkNotes(out, st)...)
		}}
	logShow, err := logView("ORDERS@us-east")
	if err != nil {
		t.Fatal(err)
	}
	linkShow, err := linkView("ORDERS", "")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name string
		view view
		out  term.Output
	}{
		{"status", view{lines: statusLines}, pipe},
		{"status-colour", view{lines: statusLines}, term.Fixed(nil, 200, 50, true)},
		{"status-narrow", view{lines: statusLines}, term.Fixed(nil, 60, 50, false)},
		{"region-ls", regions, pipe},
		{"log-ls", logs, pipe},
		{"log-ls-narrow", logs, term.Fixed(nil, 72, 50, false)},
		{"link-ls", links, pipe},
		{"link-ls-narrow", links, term.Fixed(nil, 80, 50, false)},
		{"log-show", logShow, pipe},
		{"link-show", linkShow, pipe},
	} {
		text := rendered(c.view.lines(c.out, unhealthyStatus()))
		golden(t, c.name, text)
		if !c.out.Colour && strings.Contains(text, "\x1b") {
			t.Errorf("%s: an escape sequence reaches an output without colour", c.name)
		}
	}
}

func TestStatusExitCodes(t *testing.T) {
	d := newDeployment(t, 5)
	r := runAgainst(t, d, "status")
	if r.code != exitOK || r.err != "" {
		t.Errorf("everything is everywhere: exit code %d, stderr %q", r.code, r.err)
	}
	contains(t, r.out, "SAFE to lose us-east: yes", "ORDERS@us-east", "nats://eu-west.example:4222")

	for _, name := range []geo.Region{"eu-west", "ap-south"} {
		d.regions[name].last = 3
		d.regions[name].change = func(st *api.Status) { st.Links[0].LagSeconds = new(60.0) }
	}
	r = runAgainst(t, d, "status")
	if r.code != exitNotSafe {
		t.Errorf("two entries are nowhere else: exit code %d", r.code)
	}
	contains(t, r.out, "SAFE to lose us-east: no")

	if r = newCLI(nil).run(t.Context(), "status", "--admin", "http://127.0.0.1:1"); r.code != exitFailed {
		t.Errorf("no node reachable: exit code %d", r.code)
	}
}

func TestUnreachableRegionIsListed(t *testing.T) {
	d := newDeployment(t, 5)
	d.regions["ap-south"].stop()
	r := runAgainst(t, d, "region", "ls")
	if r.code != exitOK {
		t.Errorf("exit code %d", r.code)
	}
	contains(t, r.out, "ap-south  unreachable", "! ")
}

func TestIncompleteListingsFail(t *testing.T) {
	d := newDeployment(t, 5)
	d.regions["us-east"].change = func(st *api.Status) { st.Buckets = []api.Bucket{{Name: "conf"}} }
	check := func(want int) {
		t.Helper()
		for _, line := range []string{
			"log ls", "log show ORDERS", "link ls", "link show ORDERS", "ledger ls", "broker ls", "bucket ls", "bucket show conf",
			"group dead-letters ls BILLING", "group dead-letters ls HEALTHY", "delayed ls",
		} {
			text := runAgainst(t, d, strings.Fields(line)...)
			if text.code != want || strings.Contains(text.out, "not shown") != (want == exitFailed) {
				t.Errorf("%s: exit code %d, want %d\n%s%s", line, text.code, want, text.out, text.err)
			}
			document := runAgainst(t, d, strings.Fields(line+" --json")...)
			if document.code != want || !json.Valid([]byte(document.out)) || strings.Contains(document.out, "not shown") != (want == exitFailed) {
				t.Errorf("%s --json: exit code %d, want %d\n%s%s", line, document.code, want, document.out, document.err)
			}
		}
	}
	check(exitOK)
	d.regions["ap-south"].stop()
	check(exitFailed)
}

func TestTruncatedListingsFail(t *testing.T) {
	d := newDeployment(t, 5)
	for line, want := range map[string]string{"group dead-letters ls FLOODED": "before the newest 1,000", "delayed ls --limit 1": "2 messages are pending"} {
		r := runAgainst(t, d, strings.Fields(line)...)
		if r.code != exitFailed || !strings.Contains(r.out, want) {
			t.Errorf("%s: exit code %d, and the output must contain %q\n%s", line, r.code, want, r.err)
		}
	}
}

func TestDeadLettersOfAHaltedReplicaAreIncomplete(t *testing.T) {
	d := newDeployment(t, 5)
	for state, want := range map[api.LinkState]int{api.LinkStreaming: exitOK, api.LinkHalted: exitFailed} {
		d.regions["us-east"].change = func(st *api.Status) {
			st.Links = append(st.Links, api.Link{
				Log: "ORDERS-DLQ", Stream: "ORDERS-DLQ@eu-west", Origin: "eu-west", From: "eu-west", To: "us-east",
				State: state, Applied: 4, Head: 6, LagEntries: new(uint64(2)),
			})
		}
		for _, line := range []string{"group dead-letters ls BILLING", "group dead-letters retry HEALTHY --yes"} {
			r := runAgainst(t, d, strings.Fields(line)...)
			if r.code != want || strings.Contains(r.out, "ORDERS-DLQ@eu-west in us-east lags") != (want == exitFailed) {
				t.Errorf("%s with a %s link: exit code %d\n%s%s", line, state, r.code, r.out, r.err)
			}
		}
	}
}

func TestStatusPrintsEachCauseOnce(t *testing.T) {
	st := &api.Status{Regions: []api.Region{
		{Name: "east", Nodes: []api.Node{{Name: "east-1"}, {Name: "east-2"}, {Name: "east-3"}}},
		{Name: "west", Nodes: []api.Node{{Name: "west"}}},
	}}
	for _, text := range []string{
		"A@east is not ready in east: no quorum.",
		"east-2, a node of east, has not responded for 15 s: start it",
		"B@east is not ready in east: no quorum.",
		"east-3, a node of east, has not responded for 3 min: start it",
		"C@east is not ready in east: no quorum.",
		"A@west is not ready in west: no quorum.",
		"A@west in east has corrupt entries at offsets 5",
		"B@west in east has corrupt entries at offsets 6",
		"east/east-1 accepts unlisted users",
		"west/west accepts unlisted users",
	} {
		st.Verdict.Troubles = append(st.Verdict.Troubles, api.Problem{Text: text})
	}
	st.Problems = []string{"east/east-1: cannot read A@east", "east/east-2: cannot read B@east", "east/east-2: cannot read A@east"}
	want := `! A@east is not ready in east: no quorum.
  this affects the logs A@east, B@east, C@east
! east-2, a node of east, has not responded for 15 s: start it
  this affects the nodes east-2, east-3
! A@west is not ready in west: no quorum.
! A@west in east has corrupt entries at offsets 5
! B@west in east has corrupt entries at offsets 6
! east/east-1 accepts unlisted users
  this affects the nodes east/east-1, west/west
! east/east-1: cannot read A@east
  this affects the nodes east/east-1, east/east-2 and the logs A@east, B@east
`
	if got := rendered(append(alertLines(term.Output{}, st), problemLines(term.Output{}, st)...)); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestJSONHasTheFieldsOfTheAPI(t *testing.T) {
	d := newDeployment(t, 5)
	for args, field := range map[string]string{"status": "verdict", "region ls": "regions", "log ls": "logs", "link ls": "links"} {
		r := runAgainst(t, d, append(strings.Fields(args), "--json")...)
		var document map[string]json.RawMessage
		if err := json.Unmarshal([]byte(r.out), &document); err != nil {
			t.Errorf("geomq %s --json: %v", args, err)
		}
		if len(document[field]) == 0 {
			t.Errorf("geomq %s --json has no %q:\n%s", args, field, r.out)
		}
	}
}

// Watching continues and reports the error after the node dies.
func TestWatchSurvivesNodeFailure(t *testing.T) {
	d := newDeployment(t, 5)
	c := newCLI(nil)
	c.tick = time.Millisecond
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan int, 1)
	go func() {
		done <- run(ctx, c.app, []string{"log", "ls", "--watch", "--json", "--admin", d.url("us-east")})
	}()

	c.outBuffer.await(t, "\n{\"logs\"")
	d.regions["us-east"].stop()
	c.errBuffer.await(t, "connection refused at")
	cancel()
	if code := <-done; code != exitOK {
		t.Errorf("Ctrl-C ends watching with exit code %d", code)
	}
	for line := range strings.SplitSeq(strings.TrimSpace(c.outBuffer.String()), "\n") {
		if !json.Valid([]byte(line)) {
			t.Fatalf("not one document a line: %s", line)
		}
	}
}

func TestWatchRedrawsAndRestoresTheTerminal(t *testing.T) {
	d := newDeployment(t, 5)
	c := newCLI(nil)
	c.tick = time.Millisecond
	c.out = term.Fixed(c.outBuffer, 100, 12, false)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan int, 1)
	go func() { done <- run(ctx, c.app, []string{"status", "--watch", "--admin", d.url("us-east")}) }()
	c.outBuffer.await(t, "lines below")
	d.regions["us-east"].stop()
	c.outBuffer.await(t, "showing stale data: connection refused")
	cancel()
	if code := <-done; code != exitOK {
		t.Errorf("exit code %d", code)
	}
	_, after, ok := strings.Cut(c.outBuffer.String(), "\x1b[?1049l")
	if !ok {
		t.Fatal("the terminal was not restored")
	}
	contains(t, after, "showing stale data", "SAFE to lose us-east: ", "us-east-1")
}
