package copies

import (
	"sync"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/node/logs"
)

// transferRates estimates the replication rate to each copy of a log inside a cluster. JetStream does not count bytes
// per stream, so the estimate is the number of acknowledged entries times their mean size.
type arriving struct {
	mu sync.Mutex // guards of
	of map[copyOf]*logs.Carried
}

type copyOf struct {
	log    geo.CommitLog
	broker string
}

func (l *arriving) carried(log geo.CommitLog, broker string) *logs.Carried {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.of == nil {
		l.of = map[copyOf]*logs.Carried{}
	}
	key := copyOf{log, broker}
	if l.of[key] == nil {
		l.of[key] = new(logs.Carried)
	}
	return l.of[key]
}

// sample records the progress of the slaves of all logs.
func (l *arriving) weigh(all []broker.Held, now time.Time) {
	for _, h := range all {
		entries := uint64(max(h.Extent.First, 1)-1) + h.Extent.Entries // skipped offsets have no size
		for _, c := range h.Copies {
			if !c.Leads {
				l.carried(h.ID, c.Broker).Note(entries-min(c.Behind, entries), now)
			}
		}
	}
}

// rate returns the recent transfer rate to a broker's copy, in bytes per second.
func (l *arriving) lately(h broker.Held, broker string) uint64 {
	if h.Extent.Entries == 0 {
		return 0
	}
	return uint64(float64(l.carried(h.ID, broker).Lately()) * float64(h.Extent.Bytes) / float64(h.Extent.Entries))
}
