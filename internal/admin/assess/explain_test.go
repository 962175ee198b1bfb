package assess

import (
	"strings"
	"testing"
	"time"

	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apitest"
)

// Each case has a link that lags by 90 s for one reason.
func TestExplainIdentifiesBottleneck(t *testing.T) {
	now := time.Now()
	for by, c := range map[api.Bottleneck]struct {
		change  func(*api.Link)
		command string
	}{
		api.HeldByNothing: {func(l *api.Link) { l.LagSeconds = new(1.1) }, ""},
		api.HeldByHalt:    {func(l *api.Link) { l.State, l.Reason = api.LinkHalted, "two histories" }, "geomq link show ORDERS@us-east --region eu-west"},
		api.HeldByPause: {func(l *api.Link) {
			l.State, l.Cause, l.Settings = api.LinkWaiting, api.LinkPaused, []api.LinkSetting{{Name: "pause", Log: "ORDERS"}}
		}, "geomq link resume us-east:eu-west --log ORDERS"},
		api.HeldByDisk:    {func(l *api.Link) { l.State, l.Cause = api.LinkWaiting, api.LinkDiskFull }, "geomq log purge ORDERS@us-east --keep 1000000 --dry-run"},
		api.HeldBySilence: {func(l *api.Link) { l.State, l.OriginAsked = api.LinkConnecting, now.Add(-time.Minute) }, "geomq region ls"},
		api.HeldBySession: {func(l *api.Link) { l.State = api.LinkConnecting }, "geomq link show ORDERS@us-east --region eu-west"},
		api.HeldByCap:     {func(l *api.Link) { l.Flow.Capped, l.MaxRate = 0.9, 1e6 }, "geomq link unset us-east:eu-west"},
		api.HeldBySink:    {func(l *api.Link) { l.Flow.Unapplied = 0.9 }, ""},
		api.HeldByLoss:    {func(l *api.Link) { l.Path = &api.Path{Condition: "loss", Congestion: "cubic"} }, "modprobe tcp_bbr"},
		api.HeldByQueue:   {func(l *api.Link) { l.Path = &api.Path{Condition: "queue", Congestion: "bbr"} }, ""},
		api.HeldByCredit:  {func(l *api.Link) { l.RTTSeconds = new(0.5) }, "geomq link set us-east:eu-west --credit 64MiB"},
		api.HeldByPath:    {func(*api.Link) {}, ""},
		api.HeldBySource:  {func(l *api.Link) { l.Flow.Starved = new(0.1) }, ""},
	} {
		l := laggingLink(now)
		c.change(&l)
		l.HeldBack = l.Bottleneck(now)
		e := (&api.Status{At: now.Add(-time.Hour), Links: []api.Link{l}}).Explain("us-east", "eu-west") // with a skewed clock
		if e.By != by || e.Command != c.command || !strings.HasSuffix(e.Text, ".") || len(e.Evidence) == 0 {
			t.Errorf("%s: %+v", by, e)
		}
		if e.GoneSeconds == nil || *e.GoneSeconds != 60 {
			t.Errorf("%s: got %v s", by, e.GoneSeconds)
		}
	}
}

// laggingLink returns a network-bound link that lags by 90 s and would catch up in a minute.
func laggingLink(now time.Time) api.Link {
	return api.Link{Log: "ORDERS", Stream: "ORDERS@us-east", Origin: "us-east", From: "us-east", To: "eu-west", State: api.LinkStreaming, OriginAsked: now, LagSeconds: new(90.0), LagEntries: new(uint64(3000)), LagBytes: new(uint64(60 << 20)),
		Compression: "zstd", Credit: 16 << 20, WireBytes: 100, RawBytes: 400, RTTSeconds: new(0.08),
		Flow: &api.LinkFlow{AppliedRate: 150, WrittenRate: 100, WireRate: 5e6, Starved: new(0.9)}}
}

// The estimate includes entries at the origin that the link does not know about yet.
func TestExplainEstimatesCatchUpTime(t *testing.T) {
	now := time.Now()
	l := laggingLink(now)
	l.LagEntries, l.Applied = new(uint64(0)), 100
	s := &api.Status{At: now, Links: []api.Link{l}, Logs: []api.Log{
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
	own := api.LinkSetting{Name: "max-rate", Log: "ORDERS"}
	capped := func(l *api.Link) { l.Flow.Capped, l.MaxRate, l.Settings = 0.9, 100_000, []api.LinkSetting{own} }
	for name, c := range map[string]struct {
		change  func(ops, audit *api.Link)
		by      api.Bottleneck
		command string
	}{
		"both share a full path": {func(_, _ *api.Link) {}, api.HeldByPath, "geomq link set us-east:eu-west --max-rate 9500kB/s --first ORDERS --for 1h"},
		"the whole backlog is in flight": {func(ops, _ *api.Link) {
			ops.LagBytes, ops.Flow.Starved, ops.RTTSeconds = new(uint64(8<<20)), new(0.0), new(0.5)
		}, api.HeldByPath, ""},
		"heartbeats are queued behind frames": {func(ops, _ *api.Link) {
			ops.LagEntries, ops.LagBytes, ops.Flow.Starved = nil, nil, new(0.0)
		}, api.HeldByPath, ""},
		"the other keeps up": {func(_, audit *api.Link) { audit.LagSeconds = new(1.0) }, api.HeldByPath, ""},
		"too little is missing for a credit to matter": {func(ops, _ *api.Link) {
			ops.LagBytes, ops.RTTSeconds = new(uint64(8<<20)), new(0.5)
		}, api.HeldByPath, "geomq link set us-east:eu-west --max-rate 9500kB/s --first ORDERS --for 1h"},
		"the path was not full":           {func(ops, _ *api.Link) { ops.Flow.Starved = new(0.6) }, api.HeldByPath, ""},
		"the other comes by another path": {func(_, audit *api.Link) { audit.From = "ap-south" }, api.HeldByPath, ""},
		"a cap of its own":                {func(ops, _ *api.Link) { capped(ops) }, api.HeldByCap, "geomq link set us-east:eu-west --max-rate 200kB/s --log ORDERS"},
		"a cap of its own for a while": {func(ops, _ *api.Link) {
			capped(ops)
			ops.Settings[0].Until = now.Add(2 * time.Hour)
		}, api.HeldByCap, "geomq link set us-east:eu-west --max-rate 200kB/s --log ORDERS --for 120m"},
		"its own compression": {func(ops, _ *api.Link) {
			ops.Compression, ops.Settings = "none", []api.LinkSetting{{Name: "compression", Log: "ORDERS"}}
		}, api.HeldByPath, "geomq link set us-east:eu-west --compression zstd --log ORDERS"},
		"its origin is down, and it comes from another region": {func(ops, _ *api.Link) {
			capped(ops)
			ops.From, ops.OriginAsked = "ap-south", now.Add(-time.Minute)
		}, api.HeldByCap, "geomq link set us-east:eu-west --max-rate 200kB/s --log ORDERS"},
		"its origin is down, and no other region has more": {func(ops, _ *api.Link) {
			ops.From, ops.OriginAsked, ops.LagEntries = "ap-south", now.Add(-time.Minute), new(uint64(0))
		}, api.HeldBySilence, "geomq region ls"},
	} {
		ops, audit := laggingLink(now), laggingLink(now)
		audit.Log, audit.Stream, audit.LagSeconds = "AUDIT", "AUDIT@us-east", new(80.0)
		c.change(&ops, &audit)
		ops.HeldBack, audit.HeldBack = ops.Bottleneck(now), audit.Bottleneck(now)
		e := (&api.Status{At: now, Links: []api.Link{audit, ops}}).Explain("us-east", "eu-west")
		if e.Log != "ORDERS@us-east" || e.By != c.by || e.Command != c.command {
			t.Errorf("%s: %+v", name, e)
		}
	}
}

func TestExplainUnreachableRegion(t *testing.T) {
	noon := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for text, r := range map[string]api.Region{
		"eu-west has been down since 2026-03-01T12:00:00Z: start its nodes, or check the network.": {State: api.RegionUnknown, Standing: states.Decision{State: states.Down, Since: noon}},
		"eu-west was shut down cleanly at 2026-03-01T12:00:00Z: start its nodes to resume.":        {State: api.RegionUnknown, Stopped: noon, Standing: states.Decision{State: states.Down, Since: noon}},
		"eu-west does not respond: start its nodes, or check the network.":                         {State: api.RegionUnreachable, Standing: states.Decision{State: states.Up, Since: noon}},
		"eu-west responds too slowly: try again.":                                                  {State: api.RegionSlow},
		// Since is the time of the last decision, which found the region up.
		"eu-west is suspect: us-east cannot reach it; start its nodes, or check the network.": {
			State: api.RegionUnreachable, Standing: states.Decision{Region: "eu-west", StandIn: "eu-west", State: states.Suspect, Since: noon, Reason: "us-east cannot reach it"},
		},
	} {
		s := apitest.ThreeRegionStatus(apitest.Held("us-east", 9), apitest.Held("ap-south", 9), apitest.Pulled("ap-south", 9, 9, new(0.1)))
		r.Name = "eu-west"
		s.Regions[1] = r
		if e := s.Explain("us-east", "eu-west"); e == nil || e.By != api.HeldByRegion || e.Text != text || e.GoneSeconds != nil {
			t.Errorf("%+v, want %s", e, text)
		}
		if d := s.Dashboard(); len(d.Copies) != 2 || d.Copies[1].State != api.LinkUnreachable || d.Copies[1].LagSeconds != nil || d.Copies[1].HeldBack == nil {
			t.Errorf("%+v", d.Copies)
		}
	}
	s := apitest.ThreeRegionStatus(apitest.Held("ap-south", 9), apitest.Pulled("ap-south", 9, 9, new(9.0), func(l *api.Link) {
		l.HeldBack, l.Flow, l.LagEntries = api.HeldBySilence, &api.LinkFlow{}, new(uint64(0))
	}))
	s.Regions[0].State, s.Regions[0].Stopped = api.RegionUnknown, noon
	if e := s.Explain("us-east", "ap-south"); !strings.HasPrefix(e.Text, "us-east was shut down cleanly at 2026") || strings.Contains(strings.Join(e.Evidence, "\n"), "at this rate") {
		t.Errorf("with an unreachable origin: %+v", e)
	}
	if e := apitest.ThreeRegionStatus(apitest.Held("us-east", 9)); e.Explain("us-east", "eu-west") != nil {
		t.Error("a reachable region must not get synthesized links")
	}
}

// Queries for the origin's last offset time out in the queue of a full tunnel, and so do the sessions of some links.
func TestFullTunnelIsNotAPartition(t *testing.T) {
	now := time.Now()
	streaming := laggingLink(now)
	streaming.OriginAsked = now.Add(-time.Minute)
	streaming.HeldBack = streaming.Bottleneck(now)
	reconnecting := streaming
	reconnecting.Stream = "AUDIT@us-east"
	reconnecting.State = api.LinkWaiting
	reconnecting.HeldBack = reconnecting.Bottleneck(now)
	for name, c := range map[string]struct {
		links []api.Link
		by    api.Bottleneck
	}{
		"data arrives":                {[]api.Link{streaming}, api.HeldByPath},
		"data of another log arrives": {[]api.Link{streaming, reconnecting}, api.HeldByPath},
		"nothing arrives":             {[]api.Link{reconnecting}, api.HeldBySilence},
	} {
		s := apitest.ThreeRegionStatus()
		s.Links = c.links
		e := s.Explain("us-east", "eu-west")
		if e.By != c.by || strings.Contains(e.Text, "partition") != (c.by == api.HeldBySilence) {
			t.Errorf("%s: %+v", name, e)
		}
	}
}
