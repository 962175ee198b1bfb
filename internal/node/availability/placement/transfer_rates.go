package placement

import (
	"sync"
	"time"

	"geomq/broker/cluster"
	"geomq/geo"
	"geomq/internal/node/service/logs"
)

// transferRates estimates the replication rate to each copy of a log inside a cluster. Bytes are not counted
// per log, so the estimate is the number of acknowledged entries times their mean size.
type transferRates struct {
	mu sync.Mutex // guards of
	of map[copyID]*logs.RateMeter
}

type copyID struct {
	log    geo.CommitLog
	broker string
}

func (r *transferRates) meter(log geo.CommitLog, broker string) *logs.RateMeter {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.of == nil {
		r.of = map[copyID]*logs.RateMeter{}
	}
	key := copyID{log, broker}
	if r.of[key] == nil {
		r.of[key] = new(logs.RateMeter)
	}
	return r.of[key]
}

// sample records the progress of the slaves of all logs.
func (r *transferRates) sample(all []cluster.Held, now time.Time) {
	for _, h := range all {
		entries := uint64(max(h.Extent.First, 1)-1) + h.Extent.Entries // skipped offsets have no size
		for _, c := range h.Copies {
			if !c.Leads {
				r.meter(h.ID, c.Broker).Sample(entries-min(c.Behind, entries), now)
			}
		}
	}
}

// rate returns the recent transfer rate to a broker's copy, in bytes per second.
func (r *transferRates) rate(h cluster.Held, broker string) uint64 {
	if h.Extent.Entries == 0 {
		return 0
	}
	return uint64(float64(r.meter(h.ID, broker).Rate()) * float64(h.Extent.Bytes) / float64(h.Extent.Entries))
}
