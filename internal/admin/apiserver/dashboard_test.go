package apiserver

import (
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apitest"
	"geomq/internal/admin/assess"
)

// queue sets a link's queue.
func queue(name string) func(*api.Link) {
	return func(l *api.Link) { l.Queue, l.Stream = name, "ORDERS@us-east."+name }
}

func TestDashboardAggregatesLogsByRegionPair(t *testing.T) {
	count := func(entries, wire uint64) func(*api.Link) {
		return func(l *api.Link) { l.Entries, l.WireBytes = entries, wire }
	}
	s := apitest.ThreeRegionStatus(apitest.Held("us-east", 9), apitest.Pulled("eu-west", 7, 9, new(0.5), count(7, 700), queue("0")), apitest.Pulled("eu-west", 5, 9, new(31.0), count(5, 500), queue("1")),
		apitest.Pulled("ap-south", 9, 9, new(0.2)), apitest.Pulled("ap-south", 0, 0, nil, queue("1"), func(l *api.Link) { l.State, l.Reason = api.LinkHalted, "no room" }))
	s.Disks = []api.Disk{{Region: "us-east", Free: 60, Total: 100}, {Region: "us-east", Free: 20, Total: 100}}
	d := s.Dashboard()
	if len(d.Copies) != 2 || len(d.Regions) != 3 {
		t.Fatalf("%+v", d)
	}
	if c := d.Copies[0]; c.To != "ap-south" || c.State != api.LinkHalted || c.Halted != 1 || c.Reason != "no room" || c.LagSeconds != nil || c.Furthest != "ORDERS@us-east.1" {
		t.Errorf("one unknown lag must make the total unknown: %+v", c)
	}
	if c := d.Copies[1]; c.Logs != 2 || c.State != api.LinkStreaming || *c.LagSeconds != 31 || c.Furthest != "ORDERS@us-east.1" || c.LagEntries != 6 || c.Entries != 12 || c.WireBytes != 1200 {
		t.Errorf("want the highest lag: %+v", c)
	}
	if r := d.Regions[0]; r.Logs != 1 || r.Written != 9 || *r.FreeRatio != 0.2 {
		t.Errorf("%+v", r)
	}
}

// A paused link does not know its own lag.
func TestPausedLinkReportsGrowingLag(t *testing.T) {
	paused := func(l *api.Link) { l.State, l.Cause = api.LinkWaiting, api.LinkPaused }
	s := apitest.ThreeRegionStatus(apitest.Held("us-east", 18_155, func(l *api.Log) { l.Entries, l.Bytes = 18_155, 1_815_500 }), apitest.Held("ap-south", 9), apitest.Pulled("ap-south", 9, 9, nil, paused))
	assess.CountLags(&s)
	if c := s.Dashboard().Copies[0]; c.Paused != 1 || c.LagEntries != 18_146 || c.LagBytes != 1_814_600 {
		t.Errorf("%+v", c)
	}
}

func TestLagHistoryKeepsOneHour(t *testing.T) {
	var h lags
	now := time.Now()
	sample := func(after time.Duration, lag *float64) {
		now = now.Add(after)
		h.sample(now, []api.DashboardLinks{{From: "us-east", To: "eu-west", LagSeconds: lag}})
	}
	sample(0, new(1.0))
	sample(lagSampleInterval, new(9.0))
	sample(lagSampleInterval, new(2.0)) // each step keeps its maximum
	sample(lagStep, nil)
	sample(lagStep, new(3.0))
	if got := h.history().Curves[0].Seconds; len(got) != 3 || *got[0] != 9 || got[1] != nil || *got[2] != 3 {
		t.Errorf("%v", got)
	}
	all := h.history()
	mergeLags(&all, api.LagHistory{Curves: []api.LagCurve{
		{From: "us-east", To: "eu-west", Seconds: []*float64{new(5.0), new(1.0)}}, // its node was started later
		{From: "us-east", To: "ap-south", Seconds: []*float64{nil}},
	}})
	if got := all.Curves[0].Seconds; len(all.Curves) != 2 || *got[0] != 9 || *got[1] != 5 || *got[2] != 3 {
		t.Errorf("%v", got)
	}
	for range 2 * lagSteps {
		sample(lagStep, new(4.0))
	}
	if got := h.history().Curves[0].Seconds; len(got) != lagSteps {
		t.Errorf("%d steps are kept", len(got))
	}
}

// The test uses a hundred region pairs.
func TestLagHistoryMemoryIsBounded(t *testing.T) {
	const copies, bound = 100, 5 << 20
	inUse := func() int {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	var h lags
	before, began := inUse(), time.Now()
	for at := time.Duration(0); at <= time.Hour; at += lagSampleInterval {
		s := api.Status{}
		for i := range copies {
			s.Links = append(s.Links, api.Link{Log: "ORDERS", Stream: "ORDERS@us-east", Origin: "us-east", To: geo.Region(fmt.Sprint("region-", i)), State: api.LinkStreaming, LagSeconds: new(at.Seconds() + float64(i))})
		}
		h.sample(began.Add(at), s.Dashboard().Copies)
	}
	held := inUse() - before
	if got := h.history().Curves; len(got) != copies || len(got[0].Seconds) != lagSteps || *got[1].Seconds[lagSteps-1] != 3601 {
		t.Fatalf("%d copies are remembered", len(got))
	}
	t.Logf("%d KB", held>>10)
	if held > bound {
		t.Errorf("an hour of %d copies takes %d bytes, more than %d", copies, held, bound)
	}
}

func TestDashboardIsSelfContained(t *testing.T) {
	s := serve(t, orders("us-east", 1))
	answer, err := http.Get(s.URL() + "/")
	if err != nil {
		t.Fatal(err)
	}
	answer.Body.Close()
	if policy := answer.Header.Get("Content-Security-Policy"); answer.StatusCode != 200 || !strings.Contains(policy, "default-src 'none'") || !strings.Contains(policy, "frame-ancestors 'none'") {
		t.Errorf("%d, %q", answer.StatusCode, policy)
	}
	for _, link := range []string{"src=", "@import", "url(http", "href=\"http", "innerHTML = "} {
		if strings.Contains(string(page), link) {
			t.Errorf("the page has %q in it", link)
		}
	}
	if all, err := dial(t, s.URL()).Lags(t.Context(), api.ScopeAll); err != nil || all.StepSeconds != 30 {
		t.Errorf("%+v, %v", all, err)
	}
}
