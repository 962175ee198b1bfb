package cluster

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
)

// The reports describe a log that grows, changes its leader and loses it.
func TestReportsTrackLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		id := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
		of := func(broker string, end int) string {
			return fmt.Sprintf(`{"broker":%q,"ends":{%q:%d}}`, broker, id.Stream(), end)
		}
		r := NewReports("a")
		for _, c := range []struct {
			name    string
			after   time.Duration
			report  string
			leader  string // empty if unknown
			end     geo.Offset
			updated bool
		}{
			{name: "its own report comes back", report: of("a", 3)},
			{name: "the first report", report: of("b", 5), leader: "b", end: 5, updated: true},
			{name: "the log rests", after: ReportInterval, report: of("b", 5), leader: "b", end: 5},
			{name: "it grows", after: ReportInterval, report: of("b", 9), leader: "b", end: 9, updated: true},
			{name: "another broker leads, and has taken more", after: time.Millisecond, report: of("c", 12), leader: "c", end: 12, updated: true},
			{name: "the last report of the first was held up", after: time.Millisecond, report: of("b", 9), leader: "c", end: 12},
			{name: "the first leads nothing", after: ReportInterval, report: `{"broker":"b","ends":{}}`, leader: "c", end: 12},
			{name: "the second falls silent", after: ReportInterval, report: `no report`},
			{name: "a leader with less than the silent one had", report: of("b", 11), leader: "b", end: 11, updated: true},
			{name: "it has lost its majority", report: `{"broker":"b","ends":{}}`},
		} {
			time.Sleep(c.after)
			r.receive([]byte(c.report))
			got := r.Of(id)
			if !got.Recent() {
				got = Report{}
			}
			if got.Broker != c.leader || got.End != c.end {
				t.Errorf("%s: %q leads at %d, not %q at %d", c.name, got.Broker, got.End, c.leader, c.end)
			}
			if updated := len(r.News()) > 0; updated != c.updated {
				t.Errorf("%s: updated is %v", c.name, updated)
			}
			if len(r.News()) > 0 {
				<-r.News()
			}
		}
	})
}

func TestStallEndsOnlyWithALaterReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewReports("a")
		report := []byte(`{"broker":"b"}`)
		r.receiveStall("b")
		time.Sleep(stallInterval)
		r.receive(report)
		time.Sleep(time.Hour)
		if !r.Stalled("b") {
			t.Error("the stall ended although the broker has been silent")
		}
		r.receive(report)
		if r.Stalled("b") {
			t.Error("the stall continues although the broker reports without announcing it")
		}
	})
}
