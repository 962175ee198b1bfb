package machine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/testkit/script"
)

var orders = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}

// TestScripts runs the scripts in testdata/scripts. The first line describes the stream and checkpoint of
// ORDERS@us-east, whose other regions are eu-west and ap-south. Only changed output is shown.
func TestScripts(t *testing.T) {
	script.Play(t, "scripts", func() script.Handler { return new(origin).handle })
}

// origin holds the Machine, its current decision and its last output.
type origin struct {
	machine  *Machine
	decision Decision
	output   []string
}

func (o *origin) handle(line script.Line) []string {
	before := o.decision
	if line.At(0) == "origin" {
		o.machine = New(facts(line))
	} else {
		o.machine.Step(event(line))
	}
	m := o.machine
	o.decision = m.Decision()
	output := []string{describe(o.decision)}
	if !fewer(before, o.decision) {
		output = append(output, "“"+o.decision.String()+"”")
	}
	output = append(output, m.Warnings()...)
	if m.UncleanReason() != "" {
		output = append(output, "unclean: "+m.UncleanReason(), fmt.Sprintf("reserves offsets up to %d", m.Floor()))
	}
	if m.MayHaveLostRecords() {
		output = append(output, "fetches deletions from other regions")
	}
	if m.NeedsScan() {
		output = append(output, "scans its stream for gaps")
	}
	fresh := slices.DeleteFunc(slices.Clone(output), func(s string) bool { return slices.Contains(o.output, s) })
	o.output = output
	return fresh
}

// fewer reports whether now is the same Wait for fewer regions, whose description is not repeated.
func fewer(before, now Decision) bool {
	a, _ := before.(Wait)
	b, waits := now.(Wait)
	return waits && a.Until == b.Until && len(b.For) < len(a.For)
}

// facts parses "origin 1..100 checkpoint=90..10090 unclean its machine lost power". Without "unclean", the tail is intact.
// "origin new" has no stream.
func facts(line script.Line) checkpoint.Facts {
	f := checkpoint.Facts{
		Migrating: line.Text("migrating", "") != "", HasAllLogs: line.Text("complete", "") != "",
		Log: orders, Others: []geo.Region{"eu-west", "ap-south"}, QueryTimeout: time.Second, RecoveryTimeout: 30 * time.Second,
		Deletions: line.Number("deletions", 0), Hint: line.Number("hint", 1_700_000_000), MinEpoch: line.Number("minepoch", 0),
	}
	if remounted := line.Duration("remounted", "0s"); remounted > 0 {
		f.Unverified, f.Now = snapshotAt, snapshotAt.Add(remounted)
	}
	if line.At(1) == "new" {
		f.Fresh = true
	} else {
		f.Own = extent(line, 1)
	}
	if line.Text("others", "") == "none" {
		f.Others = []geo.Region{"us-east"}
	}
	if text := line.Text("checkpoint", ""); text != "" {
		r := script.Range(text)
		f.Checkpoint = checkpoint.Bounds{Known: true, Seen: r.First, Ceiling: r.Last, Flushed: line.Text("flushed", "") != "", Removed: line.Text("removed", "") != ""}
		f.Checkpoint.Stale = line.Text("stale", "") != ""
	}
	if line.Text("opened", "") != "" {
		f.Opened = line.Epochs("opened")
	}
	f.UncleanReason = strings.TrimPrefix(line.From(2), "unclean ")
	f.TailSafe = f.UncleanReason == "" && !f.Fresh
	return f
}

func extent(line script.Line, word int) geo.Extent {
	r := script.Range(line.At(word))
	return geo.Extent{First: r.First, Last: r.Last, Epochs: line.Epochs("epochs")}
}

func event(line script.Line) Event {
	switch line.At(0) {
	case "after":
		return Tick{script.Duration(line.At(1))}
	case "override":
		return Override{}
	case "fetched":
		return PulledBack{extent(line, 1)}
	case "executed":
		return Executed{extent(line, 1)}
	case "appended":
		return PutBackDone{extent(line, 1)}
	case "scanned":
		s := ScanResult{Own: extent(line, 1), Missing: line.Ranges("missing"), Lost: line.Ranges("lost"), Refused: line.From(2)}
		for _, r := range line.Ranges("kept") {
			s.Kept = append(s.Kept, Kept{Epoch: line.Number("of", 1), Range: r})
		}
		return s
	}
	region := geo.Region(line.At(0))
	switch line.At(1) {
	case "silent":
		return NoResponse{region, line.From(2)}
	case "fails":
		return PullFailed{Region: region, Own: extent(line, 2), Contradicts: line.Text("permanent", "") != "", Reason: line.From(3)}
	case "compared":
		return Compared{Region: region, Equal: line.Offset("equal", 0), Differs: line.Offset("differs", 0)}
	case "starts":
		return Response{Region: region, Problem: line.From(2)}
	}
	return parseResponse(region, line)
}

// parseResponse parses "eu-west has 1..100" and "eu-west has nothing". With "keeps" instead of "has", the region has scanned for
// gaps; with "serves", it also serves the log.
func parseResponse(region geo.Region, line script.Line) Response {
	if line.At(2) == "nothing" {
		return Response{Region: region}
	}
	resp := Response{Region: region, Exists: true, Extent: extent(line, 2), Deletions: line.Number("deletions", 0), Missing: line.Ranges("missing")}
	resp.Ready, resp.Scanned = line.At(1) == "serves", line.At(1) != "has"
	if heartbeat := line.Text("heartbeat", ""); heartbeat != "" {
		at, err := time.Parse(time.RFC3339, heartbeat)
		if err != nil {
			panic(err)
		}
		resp.Heartbeat = &geo.LastHeartbeat{At: at, Last: line.Offset("last", 0), Unheard: line.Number("unreported", 0), Window: line.Duration("window", "0s")}
	}
	return resp
}

// describe summarizes a decision.
func describe(decision Decision) (do string) {
	switch d := decision.(type) {
	case Wait:
		do = fmt.Sprintf("wait until %v for %v", d.Until, d.For)
		if d.NoRecord {
			do = fmt.Sprintf("wait for %v or an operator", d.For)
		}
	case Compare:
		do = fmt.Sprintf("compare %v with %s", d.Range, d.Region)
	case PullBack:
		do = fmt.Sprintf("fetch %d…%d from %v", d.First, d.Through, d.From)
		if d.KeepEpochs > 0 {
			do += fmt.Sprintf(" after cutting the epochs to %d", d.KeepEpochs)
		}
		if d.Table != nil {
			do += fmt.Sprintf(" into an emptied stream of epochs %s", d.Table)
		}
	case NewEpoch:
		do = fmt.Sprintf("begin an epoch: %s", d.Table)
		do += some("skip", geo.Ranges(nil).Add(d.Skip)) + some("missing", d.Missing) + some("nowhere", d.Nowhere) + some("retire", d.Retire)
		if d.Lost.Known {
			do += fmt.Sprintf(" lost=%d…%d", d.Lost.AtLeast, d.Lost.AtMost)
		}
	case Finish:
		do = fmt.Sprintf("skip up to %d", d.Through)
	case WriteOff:
		do = fmt.Sprintf("write off %v", d.Offsets)
	case Rebuild:
		do = fmt.Sprintf("rebuild for %v, keeping %v, from %v", d.Missing, d.Keep, d.From)
		if d.Diverged.First > 0 {
			do += fmt.Sprintf(" diverged=%v", d.Diverged)
		}
	case PutBack:
		do = fmt.Sprintf("append %v", d.Range)
		if d.Table != nil {
			do += fmt.Sprintf(" in epochs %s", d.Table)
		}
	case Open:
		do = "open"
	}
	return do
}

func some(what string, offsets geo.Ranges) string {
	if offsets.Len() == 0 {
		return ""
	}
	return fmt.Sprintf(" %s=%v", what, offsets)
}
