package main

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/tool/copies"
)

func TestVerifyEqualHolders(t *testing.T) {
	d := newDeployment(t, 2_500)
	for _, args := range [][]string{{"verify"}, {"verify", "ORDERS"}, {"verify", "ORDERS@us-east"}} {
		r := runAgainst(t, d, args...)
		if r.code != exitOK || r.err != "" {
			t.Fatalf("%v: exit code %d, stderr %q", args, r.code, r.err)
		}
		contains(t, r.out, "ORDERS@us-east  equal up to offset 2,500 in 3 regions (2,500 entries, 0 seals in all regions)")
	}
}

// One byte of one body differs in one region: verify must find that offset and
// show both sides of it.
func TestVerifyFindsTheOffsetThatDiffers(t *testing.T) {
	d := newDeployment(t, 2_500)
	broken := order(1_777)
	broken.Body = []byte(strings.Replace(string(broken.Body), `"12.50"`, `"92.50"`, 1))
	d.regions["ap-south"].entries[1_777] = broken

	r := runAgainst(t, d, "verify", "ORDERS")
	if r.code != exitFailed {
		t.Errorf("exit code %d", r.code)
	}
	golden(t, "verify-different", r.out)

	var document verification
	r = runAgainst(t, d, "verify", "--json")
	if err := json.Unmarshal([]byte(r.out), &document); err != nil {
		t.Fatalf("%v in %s", err, r.out)
	}
	if r.code != exitFailed || document.Clean || len(document.Logs) != 1 {
		t.Fatalf("exit code %d, document %s", r.code, r.out)
	}
	log := document.Logs[0]
	if log.Differences[0].First != 1_777 || len(log.Sides) != 2 {
		t.Errorf("first difference %+v, %d sides", log.Differences[0], len(log.Sides))
	}
	if side := log.Sides[1]; string(side.Entry.Body) != string(broken.Body) || side.Regions[0] != "ap-south" {
		t.Errorf("the side that differs is %+v", side)
	}
}

func TestVerifyShowsAMissingEntry(t *testing.T) {
	d := newDeployment(t, 30)
	delete(d.regions["eu-west"].entries, 7)
	r := runAgainst(t, d, "verify")
	if r.code != exitFailed {
		t.Errorf("exit code %d", r.code)
	}
	contains(t, r.out, "DIFFERENT from offset 7 on", "no entry", "then run verify again")
}

// An unreachable holder must not be silently omitted from the comparison.
func TestVerifyIsIncompleteWhileARegionIsUnreachable(t *testing.T) {
	d := newDeployment(t, 30)
	d.regions["ap-south"].stop()
	for _, r := range d.regions {
		r.change = func(st *api.Status) {
			st.Regions[2].Standing = states.Decision{Region: "ap-south", State: states.Down, StandIn: "us-east"}
		}
	}
	r := runAgainst(t, d, "verify")
	if r.code != exitFailed {
		t.Errorf("exit code %d", r.code)
	}
	contains(t, r.out, "INCOMPLETE: equal up to offset 30 in the regions that could be read", "ap-south could not be read", "the region is down, see us-east")
}

func TestVerifyToleratesAReplicaThatIsBehind(t *testing.T) {
	d := newDeployment(t, 30)
	d.regions["eu-west"].last = 28
	r := runAgainst(t, d, "verify")
	if r.code != exitOK {
		t.Errorf("exit code %d", r.code)
	}
	contains(t, r.out, "equal up to offset 28 in 3 regions", "eu-west is 2 offsets behind")
}

func TestExcerptsStartNearTheDifference(t *testing.T) {
	long := strings.Repeat("0123456789", 20)
	for _, c := range []struct {
		data string
		at   int
		want string
	}{
		{"short", 3, "short"},
		{long, 0, long[:48] + "…"},
		{long, 100, "…" + long[88:135] + "…"},
		{"NATS/1.0\r\nA: 1\r\n\r\n", 0, "NATS/1.0 | A: 1"},
		{"\xff\xfe", 0, `not text: "\xff\xfe"`},
	} {
		if got := excerpt([]byte(c.data), c.at); got != c.want {
			t.Errorf("excerpt(%.20q…, %d) = %q, want %q", c.data, c.at, got, c.want)
		}
	}
	if got := excerpt(nil, 0); got != "–" {
		t.Errorf("no header is shown as %q", got)
	}
}

func TestUnconfiguredLogCanStillBeManaged(t *testing.T) {
	d := newDeployment(t, 30)
	for _, r := range d.regions {
		r.change = func(st *api.Status) {
			l := st.Logs[0]
			l.State, l.Mode, l.Flush, l.Regions, l.Topics, l.Problem = api.LogRetired, "", "", nil, nil, "its configuration names no log ORDERS"
			st.Logs, st.Retired = nil, []api.Log{l}
		}
	}
	for line, says := range map[string]string{
		"verify": "equal up to offset 30 in 3 regions", "log show ORDERS": "its configuration names no log ORDERS",
		"log retire ORDERS --yes": "log retire in us-east", "log purge ORDERS --subject orders.ann --yes": "log purge in us-east",
	} {
		r := runAgainst(t, d, strings.Fields(line)...)
		if r.code != exitOK || strings.Contains(r.out, "mode") {
			t.Errorf("%s: exit code %d, %s\n%s", line, r.code, r.err, r.out)
		}
		contains(t, r.out, says)
	}
}

func TestVerifyQuickShowsScrubTimes(t *testing.T) {
	d := newDeployment(t, 3_500)
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	scrubs := map[geo.Region]*api.Scrub{
		"us-east": {Scrubbed: []api.ScrubbedBlocks{{First: 1, Last: 1, Since: at, Until: at}}},
		"eu-west": {},
	}
	for _, r := range d.regions {
		r.change = func(st *api.Status) {
			for i := range st.Logs {
				st.Logs[i].Scrub = scrubs[st.Logs[i].Region]
			}
		}
	}
	contains(t, runAgainst(t, d, "verify", "--quick").out, "equal up to offset 3,500 in 3 regions by their stored seals",
		"us-east, block 0: never scrubbed", "us-east, block 1: last scrubbed at 2026-01-02T03:04:05Z", "us-east, block 2: never scrubbed",
		"eu-west, blocks 0 to 2: never scrubbed", "ap-south, blocks 0 to 2: scrubber off")
	var document verification
	if err := json.Unmarshal([]byte(runAgainst(t, d, "verify", "--quick", "--json").out), &document); err != nil {
		t.Fatal(err)
	}
	if log := document.Logs[0]; !log.Quick || len(log.Scrubbed) != 5 || log.Scrubbed[1].State != copies.ScrubDone || !log.Scrubbed[1].Until.Equal(at) {
		t.Errorf("the report is %+v", log)
	}
}

func TestVerifyComparesAllBrokersByDefault(t *testing.T) {
	d := newDeployment(t, 30)
	slave := d.addSlave(t)
	slave.entries = maps.Clone(slave.entries)
	broken := order(7)
	broken.Body = []byte("modified")
	slave.entries[7] = broken
	slave.change = func(st *api.Status) {
		st.Logs[0].Copies = []api.Copy{{Node: "us-east-1", Master: true}, {Node: "us-east-2"}}
	}
	d.regions["us-east"].change = slave.change
	for line, want := range map[string]int{
		"verify": exitFailed, "verify --brokers": exitFailed, "verify --brokers=false": exitOK, "verify --quick": exitOK, "verify --quick --brokers": exitUsage,
	} {
		r := runAgainst(t, d, strings.Fields(line)...)
		if r.code != want || strings.Contains(r.out, "DIFFERENT from offset 7") != (want == exitFailed) {
			t.Errorf("%s: exit code %d, want %d\n%s%s", line, r.code, want, r.out, r.err)
		}
	}
}
