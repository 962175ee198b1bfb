package admin

import (
	"strings"
	"testing"
	"time"

	"geomq/geo/states"
)

// Each case has a link that lags by 90 s for one reason.
func TestExplainIdentifiesBottleneck(t *testing.T) {
	now := time.Now()
	for by, c := range map[Bottleneck]struct {
		change  func(*Link)
		command string
	}{
		HeldByNothing: {func(l *Link) { l.LagSeconds = ptr(1.1) }, ""},
		HeldByHalt:    {func(l *Link) { l.State, l.Reason = LinkHalted, "two histories" }, "geomq link show ORDERS@us-east --region eu-west"},
		HeldByPause: {func(l *Link) {
			l.State, l.Cause, l.Settings = LinkWaiting, LinkPaused, []LinkSetting{{Name: "pause", Log: "ORDERS"}}
		}, "geomq link resume us-east:eu-west --log ORDERS"},
		HeldByDisk:    {func(l *Link) { l.State, l.Cause = LinkWaiting, LinkDiskFull }, "geomq log purge ORDERS@us-east --keep 1000000 --dry-run"},
		HeldBySilence: {func(l *Link) { l.OriginAsked = now.Add(-time.Minute) }, "geomq region ls"},
		HeldBySession: {func(l *Link) { l.State = LinkConnecting }, "geomq link show ORDERS@us-east --region eu-west"},
		HeldByCap:     {func(l *Link) { l.Flow.Capped, l.MaxRate = 0.9, 1e6 }, "geomq link unset us-east:eu-west"},
		HeldBySink:    {func(l *Link) { l.Flow.Unapplied = 0.9 }, "geomq link set us-east:eu-west --compression s2"},
		HeldByCredit:  {func(l *Link) { l.RTTSeconds = ptr(0.5) }, "geomq link set us-east:eu-west --credit 64MiB"},
		HeldByPath:    {func(*Link) {}, ""},
		HeldBySource:  {func(l *Link) { l.Flow.Starved = ptr(0.1) }, ""},
	} {
		l := laggingLink(now)
		c.change(&l)
		l.HeldBack = l.Bottleneck(now)
		e := (&Status{At: now.Add(-time.Hour), Links: []Link{l}}).Explain("us-east", "eu-west") // with a skewed clock
		if e.By != by || e.Command != c.command || !strings.HasSuffix(e.Text, ".") || len(e.Evidence) == 0 {
			t.Errorf("%s: %+v", by, e)
		}
		if e.GoneSeconds == nil || *e.GoneSeconds != 60 {
			t.Errorf("%s: got %v s", by, e.GoneSeconds)
		}
	}
}

// laggingLink returns a network-bound link that lags by 90 s and would catch up in a minute.
func laggingLink(now time.Time) Link {
	return Link{Log: "ORDERS", Origin: "us-east", From: "us-east", To: "eu-west", State: LinkStreaming, OriginAsked: now, LagSeconds: ptr(90.0), LagEntries: ptr(uint64(3000)), LagBytes: ptr(uint64(60 << 20)),
		Compression: "zstd", Credit: 16 << 20, WireBytes: 100, RawBytes: 400, RTTSeconds: ptr(0.08),
		Flow: &LinkFlow{AppliedRate: 150, WrittenRate: 100, WireRate: 5e6, Starved: ptr(0.9)}}
}

// The estimate includes entries at the origin that the link does not know about yet.
func TestExplainEstimatesCatchUpTime(t *testing.T) {
	now := time.Now()
	l := laggingLink(now)
	l.LagEntries, l.Applied = ptr(uint64(0)), 100
	s := &Status{At: now, Links: []Link{l}, Logs: []Log{
		{Stream: "ORDERS@us-east", Origin: "us-east", Region: "us-east", First: 1, Last: 600}, {Stream: "ORDERS@us-east", Origin: "us-east", Region: "eu-west", First: 1, Last: 100},
	}}
	if e := s.Explain("us-east", "eu-west"); e.GoneSeconds == nil || *e.GoneSeconds != 10 {
		t.Errorf("500 messages at 50 a second: %+v", e)
	}
	s.Links[0].Flow.WrittenRate = 1000 // the recent average
	for idle, want := range map[float64]string{0.5: "at this write rate it does not catch up", 3: "catches up in 3 s"} {
		s.Logs[0].IdleSeconds = &idle
		if e := s.Explain("us-east", "eu-west"); !strings.Contains(strings.Join(e.Evidence, "\n"), want) {
			t.Errorf("nothing has been written for %v s: %+v", idle, e)
		}
	}
	if s.Logs[1].Last = 600; *s.Explain("us-east", "eu-west").GoneSeconds != 0 {
		t.Error("nothing is missing")
	}
}

// ORDERS and AUDIT share a path. Advice that helps in one case would hurt in another.
func TestExplainSuggestsOnlyHelpfulCommands(t *testing.T) {
	now := time.Now()
	own := LinkSetting{Name: "max-rate", Log: "ORDERS"}
	capped := func(l *Link) { l.Flow.Capped, l.MaxRate, l.Settings = 0.9, 100_000, []LinkSetting{own} }
	for name, c := range map[string]struct {
		change  func(ops, audit *Link)
		by      Bottleneck
		command string
	}{
		"both share a full path": {func(_, _ *Link) {}, HeldByPath, "geomq link set us-east:eu-west --max-rate 9500kB/s --first ORDERS --for 1h"},
		"the whole backlog is in flight": {func(ops, _ *Link) {
			ops.LagBytes, ops.Flow.Starved, ops.RTTSeconds = ptr(uint64(8<<20)), ptr(0.0), ptr(0.5)
		}, HeldByPath, ""},
		"heartbeats are queued behind frames": {func(ops, _ *Link) {
			ops.LagEntries, ops.LagBytes, ops.Flow.Starved = nil, nil, ptr(0.0)
		}, HeldByPath, ""},
		"the other keeps up": {func(_, audit *Link) { audit.LagSeconds = ptr(1.0) }, HeldByPath, ""},
		"too little is missing for a credit to matter": {func(ops, _ *Link) {
			ops.LagBytes, ops.RTTSeconds = ptr(uint64(8<<20)), ptr(0.5)
		}, HeldByPath, "geomq link set us-east:eu-west --max-rate 9500kB/s --first ORDERS --for 1h"},
		"the path was not full":           {func(ops, _ *Link) { ops.Flow.Starved = ptr(0.6) }, HeldByPath, ""},
		"the other comes by another path": {func(_, audit *Link) { audit.From = "ap-south" }, HeldByPath, ""},
		"a cap of its own":                {func(ops, _ *Link) { capped(ops) }, HeldByCap, "geomq link set us-east:eu-west --max-rate 200kB/s --log ORDERS"},
		"a cap of its own for a while": {func(ops, _ *Link) {
			capped(ops)
			ops.Settings[0].Until = now.Add(2 * time.Hour)
		}, HeldByCap, "geomq link set us-east:eu-west --max-rate 200kB/s --log ORDERS --for 120m"},
		"its own compression": {func(ops, _ *Link) {
			ops.Compression, ops.Settings = "none", []LinkSetting{{Name: "compression", Log: "ORDERS"}}
		}, HeldByPath, "geomq link set us-east:eu-west --compression zstd --log ORDERS"},
		"its origin is down, and it comes from another region": {func(ops, _ *Link) {
			capped(ops)
			ops.From, ops.OriginAsked = "ap-south", now.Add(-time.Minute)
		}, HeldByCap, "geomq link set us-east:eu-west --max-rate 200kB/s --log ORDERS"},
		"its origin is down, and no other region has more": {func(ops, _ *Link) {
			ops.From, ops.OriginAsked, ops.LagEntries = "ap-south", now.Add(-time.Minute), ptr(uint64(0))
		}, HeldBySilence, "geomq region ls"},
	} {
		ops, audit := laggingLink(now), laggingLink(now)
		audit.Log, audit.LagSeconds = "AUDIT", ptr(80.0)
		c.change(&ops, &audit)
		ops.HeldBack, audit.HeldBack = ops.Bottleneck(now), audit.Bottleneck(now)
		e := (&Status{At: now, Links: []Link{audit, ops}}).Explain("us-east", "eu-west")
		if e.Log != "ORDERS@us-east" || e.By != c.by || e.Command != c.command {
			t.Errorf("%s: %+v", name, e)
		}
	}
}

func TestExplainUnreachableRegion(t *testing.T) {
	noon := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for text, r := range map[string]Region{
		"eu-west has been down since 2026-03-01T12:00:00Z: start its nodes, or check the network.": {State: RegionUnknown, Standing: states.Decision{State: states.Down, Since: noon}},
		"eu-west was shut down cleanly at 2026-03-01T12:00:00Z: start its nodes to resume.":        {State: RegionUnknown, Stopped: noon, Standing: states.Decision{State: states.Down, Since: noon}},
		"eu-west does not respond: start its nodes, or check the network.":                         {State: RegionUnreachable, Standing: states.Decision{State: states.Up, Since: noon}},
		"eu-west responds too slowly: try again.":                                                  {State: RegionSlow},
	} {
		s := threeRegionStatus(held("us-east", 9), held("ap-south", 9), pulled("ap-south", 9, 9, ptr(0.1)))
		r.Name = "eu-west"
		s.Regions[1] = r
		if e := s.Explain("us-east", "eu-west"); e == nil || e.By != HeldByRegion || e.Text != text || e.GoneSeconds != nil {
			t.Errorf("%+v, want %s", e, text)
		}
		if d := s.Dashboard(); len(d.Copies) != 2 || d.Copies[1].State != LinkUnreachable || d.Copies[1].LagSeconds != nil || d.Copies[1].HeldBack == nil {
			t.Errorf("%+v", d.Copies)
		}
	}
	s := threeRegionStatus(held("ap-south", 9), pulled("ap-south", 9, 9, ptr(9.0), func(l *Link) { l.HeldBack, l.Flow, l.LagEntries = HeldBySilence, &LinkFlow{}, ptr(uint64(0)) }))
	s.Regions[0].State, s.Regions[0].Stopped = RegionUnknown, noon
	if e := s.Explain("us-east", "ap-south"); !strings.HasPrefix(e.Text, "us-east was shut down cleanly at 2026") || strings.Contains(strings.Join(e.Evidence, "\n"), "at this rate") {
		t.Errorf("with an unreachable origin: %+v", e)
	}
	if e := threeRegionStatus(held("us-east", 9)); e.Explain("us-east", "eu-west") != nil {
		t.Error("a reachable region must not get synthesized links")
	}
}
