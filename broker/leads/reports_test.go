package leads

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
)

// The reports describe a log that grows, changes its leader and loses it.
func TestReportsFollowALog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		id := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
		of := func(broker string, end int) string {
			return fmt.Sprintf(`{"broker":%q,"ends":{%q:%d}}`, broker, id.Stream(), end)
		}
		r := NewReports("a")
		for _, c := range []struct {
			story  string
			after  time.Duration
			heard  string
			leader string // empty if unknown
			end    geo.Offset
			news   bool
		}{
			{story: "its own report comes back", heard: of("a", 3)},
			{story: "the first report", heard: of("b", 5), leader: "b", end: 5, news: true},
			{story: "the log rests", after: ReportPause, heard: of("b", 5), leader: "b", end: 5},
			{story: "it grows", after: ReportPause, heard: of("b", 9), leader: "b", end: 9, news: true},
			{story: "another broker leads, and has taken more", after: time.Millisecond, heard: of("c", 12), leader: "c", end: 12, news: true},
			{story: "the last report of the first was held up", after: time.Millisecond, heard: of("b", 9), leader: "c", end: 12},
			{story: "the first leads nothing", after: ReportPause, heard: `{"broker":"b","ends":{}}`, leader: "c", end: 12},
			{story: "the second falls silent", after: ReportPause, heard: `no report`},
			{story: "a leader with less than the silent one had", heard: of("b", 11), leader: "b", end: 11, news: true},
			{story: "it has lost its majority", heard: `{"broker":"b","ends":{}}`},
		} {
			time.Sleep(c.after)
			r.take([]byte(c.heard))
			got := r.Of(id)
			if !got.Recent() {
				got = Report{}
			}
			if got.Broker != c.leader || got.End != c.end {
				t.Errorf("%s: %q leads at %d, not %q at %d", c.story, got.Broker, got.End, c.leader, c.end)
			}
			if news := len(r.News()) > 0; news != c.news {
				t.Errorf("%s: news is %v", c.story, news)
			}
			if len(r.News()) > 0 {
				<-r.News()
			}
		}
	})
}
