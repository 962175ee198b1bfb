package placement

import (
	"testing"
	"time"

	"geomq/broker/cluster"
	"geomq/geo"
)

// 1,000 entries of 100 bytes arrive in two seconds. The 50,000 offsets that an epoch skipped do not count, and two
// immediate samples count as one.
func TestSlaveTransferRate(t *testing.T) {
	held := func(last geo.Offset, entries, behind uint64) []cluster.Held {
		return []cluster.Held{{Extent: geo.Extent{First: 1, Last: last, Entries: entries, Bytes: 100 * entries},
			Copies: []cluster.Copy{{Broker: "a", Leads: true}, {Broker: "b", Behind: behind}}}}
	}
	var l transferRates
	start := time.Unix(1000, 0)
	l.sample(held(500, 500, 0), start)
	l.sample(held(51_600, 1600, 100), start.Add(2*time.Second))
	l.sample(held(51_600, 1600, 100), start.Add(2*time.Second+time.Millisecond))
	if got := l.rate(held(51_600, 1600, 100)[0], "b"); got != 50_000 {
		t.Errorf("%d bytes in a second", got)
	}
}
