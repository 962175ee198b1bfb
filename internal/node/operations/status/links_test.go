package status

import (
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/mirror"
)

func TestLinkRemembersTheOriginsLastOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		time.Sleep(time.Minute)
		polled := start.Add(40 * time.Second)
		heartbeat := func(at time.Time, last geo.Offset) geo.LastHeartbeat {
			return geo.LastHeartbeat{At: at, Last: last, Unheard: 7, Window: time.Second}
		}
		for name, c := range map[string]struct {
			heard  geo.LastHeartbeat
			end    geo.Offset
			want   api.OriginHeartbeat
			window float64
		}{
			"paused":                        {heartbeat(start, 10), 910, api.OriginHeartbeat{At: polled, Last: 910, UnheardEntries: 3}, 41},
			"paused since the node started": {geo.LastHeartbeat{}, 910, api.OriginHeartbeat{At: polled, Last: 910, UnheardEntries: 3}, 41},
			"heartbeats are queued":         {heartbeat(polled.Add(time.Second), 20), 910, api.OriginHeartbeat{At: polled, Last: 910, UnheardEntries: 7}, 41},
			"rate limited":                  {heartbeat(polled, 910), 910, api.OriginHeartbeat{At: polled, Last: 910, UnheardEntries: 7}, 41},
			"caught up":                     {heartbeat(polled, 10), 10, api.OriginHeartbeat{At: polled, Last: 10, UnheardEntries: 7}, 1},
		} {
			s := mirror.LinkStatus{Applied: 10, Heard: c.heard, End: c.end, Asked: polled, EndAt: polled, Age: time.Minute, Flow: mirror.Flow{Written: 2.5}}
			got := describeLink(s, "eu-west-1").OriginHeard
			if got == nil || got.WindowSeconds == nil {
				t.Errorf("%s: %+v", name, got)
				continue
			}
			window := *got.WindowSeconds
			got.WindowSeconds = nil
			if *got != c.want || window != c.window {
				t.Errorf("%s: %+v of %v s, want %+v of %v s", name, *got, window, c.want, c.window)
			}
		}
	})
}
