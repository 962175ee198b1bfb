package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// Each command is sent to us-east, and must reach only the responsible region.
func TestCommandsSendTheExpectedOperations(t *testing.T) {
	keep := uint64(0)
	for line, c := range map[string]struct {
		in   geo.Region
		want api.Operation
	}{
		"log purge ORDERS@us-east --before 3 --reason old":          {"us-east", api.PurgeRequest{Log: "ORDERS@us-east", Before: 3, Reason: "old"}},
		"log purge ORDERS@eu-west --keep 0":                         {"eu-west", api.PurgeRequest{Log: "ORDERS@eu-west", Keep: &keep}},
		"log purge ORDERS@us-east --subject orders.test.>":          {"us-east", api.PurgeRequest{Log: "ORDERS@us-east", Subject: "orders.test.>"}},
		"log purge ORDERS --subject orders.ann":                     {"us-east", api.PurgeRequest{Log: "ORDERS@us-east", Subject: "orders.ann"}},
		"log retire ORDERS --reason old":                            {"us-east", api.RetireRequest{Log: "ORDERS", Region: "us-east", Reason: "old"}},
		"log take ORDERS@eu-west --from nats://ops:secret@old:4222": {"eu-west", api.MigrateRequest{Log: "ORDERS", Region: "eu-west", From: "nats://old:4222", Access: &api.Access{User: "ops", Password: "secret"}}},
		"log take ORDERS --stream S --from nats://old:4222":         {"us-east", api.MigrateRequest{Log: "ORDERS", Region: "us-east", From: "nats://old:4222", Stream: "S"}},
		"log take ORDERS --cut-over --region ap-south":              {"ap-south", api.MigrateRequest{Log: "ORDERS", Region: "ap-south", CutOver: true}},
		"log delete ORDERS@us-east 7,5…6,9-12":                      {"us-east", api.DeleteRequest{Log: "ORDERS@us-east", Offsets: geo.Ranges{{First: 5, Last: 7}, {First: 9, Last: 12}}}},
		"log repair ORDERS@us-east --region ap-south":               {"ap-south", api.RepairRequest{Log: "ORDERS@us-east", Region: "ap-south"}},
		"log repair ORDERS@us-east --region us-east --from eu-west": {"us-east", api.RepairRequest{Log: "ORDERS@us-east", Region: "us-east", From: "eu-west"}},
		"log admit ORDERS@us-east --for 90s":                        {"us-east", api.AdmitRequest{Log: "ORDERS@us-east", Seconds: 90}},
		"region open eu-west --reason outage":                       {"eu-west", api.OpenRegionRequest{Region: "eu-west", Reason: "outage"}},
		"region rebuild eu-west":                                    {"eu-west", api.RebuildRegionRequest{Region: "eu-west"}},
		"region add tokyo --spare AUDIT --reason new":               {"us-east", api.AddRegionRequest{Region: "tokyo", Spared: []geo.LogName{"AUDIT"}, Reason: "new"}},
		"region remove ap-south --without eu-west":                  {"ap-south", api.RemoveRegionRequest{Region: "ap-south", By: "ap-south", Without: []geo.Region{"eu-west"}}},
		"region remove ap-south --accept-loss buckets,groups":       {"ap-south", api.RemoveRegionRequest{Region: "ap-south", By: "ap-south", AcceptLoss: "buckets,groups"}},
		"region remove paris --lost":                                {"us-east", api.RemoveRegionRequest{Region: "paris", By: "us-east", Lost: true}},
		"failback eu-west --stopped":                                {"eu-west", api.FailbackRequest{Region: "eu-west", Stopped: true}},
		"link pause us-east:eu-west --for 2h --log ORDERS":          {"eu-west", api.PauseLinksRequest{From: "us-east", To: "eu-west", Log: "ORDERS", Seconds: 7200}},
		"link set us-east:eu-west --max-rate 5MB/s --first ORDERS,AUDIT --for 4h": {"eu-west", api.SetLinksRequest{From: "us-east", To: "eu-west", Seconds: 14400,
			LinkSettings: api.LinkSettings{MaxRate: 5_000_000, First: []geo.LogName{"ORDERS", "AUDIT"}}}},
		"link set us-east:eu-west --log ORDERS --credit 32MiB --frame 64KiB --compression s2": {"eu-west", api.SetLinksRequest{From: "us-east", To: "eu-west", Log: "ORDERS",
			LinkSettings: api.LinkSettings{Credit: 32 << 20, Frame: 64 << 10, Compression: "s2"}}},
		"link set us-east:eu-west --max-rate 5MB/s --first ORDERS@us-east --for 2d": {"eu-west", api.SetLinksRequest{From: "us-east", To: "eu-west", Seconds: 172800,
			LinkSettings: api.LinkSettings{MaxRate: 5_000_000, First: []geo.LogName{"ORDERS"}}}},
		"link unset us-east:eu-west --last --anyway":      {"eu-west", api.SetLinksRequest{From: "us-east", To: "eu-west", Last: true, Anyway: true}},
		"link resume us-east:eu-west --reason done":       {"eu-west", api.PauseLinksRequest{From: "us-east", To: "eu-west", Reason: "done"}},
		"link accept-gap ORDERS@us-east --region eu-west": {"eu-west", api.AcceptGapRequest{Log: "ORDERS@us-east", Region: "eu-west"}},
		"link accept-gap ORDERS@us-east --region eu-west --offsets 5-9 --reason expired": {"eu-west",
			api.AcceptGapRequest{Log: "ORDERS@us-east", Region: "eu-west", Ranges: geo.Ranges{{First: 5, Last: 9}}, Reason: "expired"}},
	} {
		d := newDeployment(t, 5)
		r := runAgainst(t, d, append(strings.Fields(line), "--yes")...)
		want, _ := json.Marshal(c.want)
		for _, region := range threeRegions {
			changed := d.regions[region].changed()
			got, _ := json.Marshal(changed)
			if region == c.in && string(got) != fmt.Sprintf("[%s]", want) || region != c.in && len(changed) > 0 {
				t.Errorf("%s: %s got %s, want %s in %s", line, region, got, want, c.in)
			}
		}
		if r.code != exitOK || r.err != "" {
			t.Errorf("%s: exit code %d, %s", line, r.code, r.err)
		}
		if title, _, _ := strings.Cut(r.out, " in "); !strings.HasPrefix(line, title) {
			t.Errorf("%s is called %s", line, title)
		}
		contains(t, r.out, string(c.in), "record the intent", "3 of 3", "3 entries are gone")
	}
}

func TestLinkCommandsRejectLogsOfOtherOrigins(t *testing.T) {
	d := newDeployment(t, 5)
	for _, args := range []string{"set us-east:ap-south --max-rate 1MB/s --first ORDERS@eu-west", "unset us-east:ap-south --log ORDERS-1@us-east", "pause us-east:ap-south --log ORDERS@eu-west"} {
		r := runAgainst(t, d, append([]string{"link"}, strings.Fields(args+" --yes")...)...)
		if r.code != exitUsage || len(d.regions["ap-south"].changed()) > 0 {
			t.Errorf("%s: exit code %d, %s", args, r.code, r.err)
		}
		contains(t, r.err, "use ORDERS")
	}
}

// Undo commands use --until.
func TestUntilFlag(t *testing.T) {
	for _, c := range []struct {
		end, more string
		code      int
	}{{"2100-01-02T06:00:00Z", "", exitOK}, {"2020-01-02T06:00:00Z", "", exitUsage}, {"2100-01-02T06:00:00Z", "--for 1h", exitUsage}, {"noon", "", exitUsage}} {
		d := newDeployment(t, 5)
		line := fmt.Sprintf("link set us-east:ap-south --max-rate 1MB/s --yes --until %s %s", c.end, c.more)
		started := time.Now()
		r := runAgainst(t, d, strings.Fields(line)...)
		got := d.regions["ap-south"].changed()
		if r.code != c.code || len(got) != map[bool]int{true: 1}[c.code == exitOK] {
			t.Errorf("%s: exit code %d, %+v, %s", line, r.code, got, r.err)
			continue
		}
		if c.code == exitOK {
			until, _ := time.Parse(time.RFC3339, c.end)
			if left := until.Sub(started).Seconds() - float64(got[0].(api.SetLinksRequest).Seconds); left < -1 || left > 1+time.Since(started).Seconds() {
				t.Errorf("%s is off by %.0f s", line, left)
			}
		}
	}
}

// A time in the far future must not overflow into the past.
func TestFarFutureUntilReportsTheLimit(t *testing.T) {
	d := newDeployment(t, 5)
	for args, want := range map[string]string{
		"pause us-east:ap-south":                  "at most 30 days",
		"set us-east:ap-south --max-rate 1.5MB/s": "at most 100 years",
	} {
		r := runAgainst(t, d, strings.Fields("link "+args+" --dry-run --until 9999-12-31T00:00:00Z")...)
		if r.code == exitOK || !strings.Contains(r.err, want) {
			t.Errorf("%s: exit code %d, %s", args, r.code, r.err)
		}
	}
}

func TestSizesMayHaveFractions(t *testing.T) {
	for text, want := range map[string]uint64{"1.5MB/s": 1_500_000, "0.25MB": 250_000, "1.5MiB/s": 3 << 19, "12kB": 12_000, "1.5": 1, "1.xMB": 0, "1.5.5MB": 0, "0.0MB": 0, "1.5XB": 0} {
		var rate rateFlag
		if err := rate.Set(text); (err == nil) != (want > 0) || err == nil && uint64(rate) != want {
			t.Errorf("%s is %d, %v", text, uint64(rate), err)
		}
	}
}

func TestNothingChangesWithoutConfirmation(t *testing.T) {
	for _, c := range []struct {
		args, answer string
		code, orders int
	}{
		{"", "", exitRefused, 0}, {"", "\n", exitRefused, 0}, {"", "no\n", exitRefused, 0}, {"", "yesterday\n", exitRefused, 0},
		{"", "y", exitOK, 1}, {"", "Yes\n", exitOK, 1}, {"--yes", "no\n", exitOK, 1},
		{"--dry-run", "y\n", exitOK, 0}, {"--dry-run --yes", "", exitOK, 0},
	} {
		d, cli := newDeployment(t, 5), newCLI(nil)
		cli.in = strings.NewReader(c.answer)
		line := "log purge ORDERS@us-east --before 3 --admin " + d.url("eu-west") + " " + c.args
		r := cli.run(t.Context(), strings.Fields(line)...)
		if got := len(d.regions["us-east"].changed()); r.code != c.code || got != c.orders {
			t.Errorf("%q answered by %q: exit code %d, %d orders, want %d, %d\n%s%s", c.args, c.answer, r.code, got, c.code, c.orders, r.out, r.err)
		}
		switch {
		case c.args == "":
			contains(t, r.err, "planned; nothing has been changed yet", "3 entries would go", "Proceed? [y/N]")
		case strings.HasPrefix(c.args, "--dry-run"):
			contains(t, r.out, "planned; nothing has been changed yet", "3 entries would go")
		}
		if c.orders == 0 && strings.Contains(r.out, "are gone") {
			t.Errorf("the output reports a change:\n%s", r.out)
		}
	}
}

func TestCtrlCCancelsThePrompt(t *testing.T) {
	d, cli := newDeployment(t, 5), newCLI(nil)
	in, typed := io.Pipe()
	t.Cleanup(func() { typed.Close() })
	cli.in = in
	ctx, cancel := withCancel(t)
	done := make(chan int, 1)
	go func() {
		done <- run(ctx, cli.app, []string{"log", "purge", "ORDERS@us-east", "--before", "3", "--admin", d.url("us-east")})
	}()
	cli.errBuffer.await(t, "Proceed?")
	cancel()
	if code := <-done; code != exitRefused || len(d.regions["us-east"].changed()) > 0 {
		t.Errorf("exit code %d\n%s", code, cli.errBuffer.String())
	}
}

func TestOutcomesAsJSON(t *testing.T) {
	d := newDeployment(t, 5)
	for _, flag := range []string{"--yes", "--dry-run"} {
		r := runAgainst(t, d, "log", "delete", "ORDERS@us-east", "3", "--json", flag)
		var o api.Outcome
		if err := json.Unmarshal([]byte(r.out), &o); err != nil || r.code != exitOK {
			t.Fatalf("%v, exit code %d\n%s", err, r.code, r.out)
		}
		if o.Verb != "log delete" || o.Region != "us-east" || o.Node != "us-east-1" || o.DryRun != (flag == "--dry-run") || len(o.Steps) != 2 || o.Entries != 3 {
			t.Errorf("%+v", o)
		}
	}
}

func TestRefusalAndFailureHaveDifferentExitCodes(t *testing.T) {
	d := newDeployment(t, 5)
	for err, code := range map[error]int{
		api.ErrRefused: exitRefused, api.ErrNotFound: exitRefused, api.ErrNotReady: exitFailed, api.ErrBadRequest: exitUsage, errors.New("disk"): exitFailed,
	} {
		d.regions["us-east"].refuse = fmt.Errorf("%w: the log is not open", err)
		r := runAgainst(t, d, "log", "purge", "ORDERS@us-east", "--keep", "3", "--yes")
		if r.code != code || r.out != "" {
			t.Errorf("%v: exit code %d, want %d, stdout %q", err, r.code, code, r.out)
		}
		contains(t, r.err, "the log is not open")
	}
	d.regions["ap-south"].stop()
	r := runAgainst(t, d, "log", "repair", "ORDERS@us-east", "--region", "ap-south", "--yes")
	if r.code != exitRefused {
		t.Errorf("a dead region: exit code %d", r.code)
	}
	contains(t, r.err, "no node of ap-south accepted the operation", "geomq region ls")
	r = runAgainst(t, d, "log", "repair", "ORDERS@us-east", "--region", "nowhere", "--dry-run")
	if r.code != exitUsage {
		t.Errorf("a region that does not exist: exit code %d", r.code)
	}
	contains(t, r.err, "no region nowhere", "ap-south, eu-west, us-east")
}

// A refusal has the same exit code even if steps were already planned.
func TestRefusalAfterAPlannedStep(t *testing.T) {
	d := newDeployment(t, 5)
	d.regions["us-east"].refuseLate = fmt.Errorf("%w: the log is not open", api.ErrRefused)
	for _, flag := range []string{"--yes", "--dry-run"} {
		if r := runAgainst(t, d, "log", "purge", "ORDERS@us-east", "--keep", "3", flag); r.code != exitRefused {
			t.Errorf("%s: exit code %d: %s", flag, r.code, r.err)
		}
	}
}

func TestOffsets(t *testing.T) {
	for text, want := range map[string]string{
		"7": "7", "5-9": "5…9", "5…9": "5…9", "9, 5-7 ,8": "5…9", "1,3,5,7,9": "1, 3, 5 and 2 more",
		"": "", "0": "", "5-": "", "9-5": "", "a": "", "1,000-": "", "-1": "",
	} {
		ranges, err := parseRanges([]string{text})
		if (err != nil) != (want == "") || err == nil && rangesText(ranges) != want {
			t.Errorf("%q: %s, %v", text, rangesText(ranges), err)
		}
	}
}

func TestUnknownRegionErrorListsTheRegions(t *testing.T) {
	d := newDeployment(t, 3)
	for _, line := range []string{
		"failover --from us-eest --yes", "failover --from us-east --to us-eest --yes", "failback us-eest --yes",
		"region drain us-eest --yes", "region rebuild us-eest", "region promote us-eest us-east-2 --without us-east-1 --reason test --yes",
		"log repair ORDERS@us-east --region us-eest --yes", "log even ORDERS --region us-eest --yes", "link accept-gap ORDERS@us-east --region us-eest --yes",
		"log purge ORDERS@us-eest --before 3 --yes", "ledger ls --region us-eest", "events --region us-eest", "pub orders.x hello --region us-eest",
	} {
		r := runAgainst(t, d, strings.Fields(line)...)
		if r.code == exitOK || !strings.Contains(r.err, "us-eest") || !strings.Contains(r.err, "eu-west") || !strings.Contains(r.err, "ap-south") {
			t.Errorf("%s: exit code %d, %s", line, r.code, r.err)
		}
	}
	if r := runAgainst(t, d, "events", "--region", "eu-west"); r.code != exitOK {
		t.Errorf("a region without events: exit code %d, %s", r.code, r.err)
	}
}

func TestDryRunKeepsTheOtherFields(t *testing.T) {
	op := api.FailbackRequest{Region: "us-east", Reason: "repaired"}
	want := op
	want.DryRun = true
	if got := asDryRun(op); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
