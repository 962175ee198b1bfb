package copies

import (
	"context"
	"math"
	"math/bits"
	"time"

	"geomq/geo"
)

const (
	// seekStep is the precision of the search for a time, in offsets.
	seekStep = 32
	// maxTimes limits the cached results of that search.
	maxTimes = 4096
)

// part is the loader's state for one origin and queue.
type part struct {
	id     geo.CommitLog
	number int
	log    Log

	// These are as of the last refresh.
	available bool
	stored    geo.Range
	grown     <-chan struct{}

	loaded geo.Ranges           // the offsets whose messages are in the table
	times  map[geo.Offset]int64 // of the first entry at or after an offset
}

func (p *part) refresh(ctx context.Context) {
	stored, grown, err := p.log.Offsets(ctx, p.id)
	p.available = err == nil // the log's status explains why it is not
	if !p.available {
		return
	}
	if stored.Last < p.stored.Last { // its stream has been replaced
		p.loaded = nil
		p.times = nil
	}
	p.stored = stored
	p.grown = grown
}

// around returns the offsets that were stored within reach of a period, and a few more.
func (p *part) around(ctx context.Context, at period, reach time.Duration) (geo.Range, error) {
	before, err := p.seek(ctx, at.start-int64(reach))
	if err != nil {
		return geo.Range{}, err
	}
	last, err := p.seek(ctx, at.start+int64(periodLength+reach))
	return p.stored.Intersect(geo.Range{First: before + 1, Last: last + seekStep}), err
}

// seek returns the highest multiple of seekStep that was stored before a time. It assumes that times ascend.
//
// It decides one bit of the offset at a time. Unlike a bisection of the stored range, that examines the same offsets while the
// log grows, so their times can be cached.
func (p *part) seek(ctx context.Context, before int64) (geo.Offset, error) {
	var found geo.Offset
	for bit := geo.Offset(1) << bits.Len64(uint64(p.stored.Last)); bit >= seekStep; bit /= 2 {
		stored, err := p.timeAt(ctx, found+bit)
		if err != nil {
			return 0, err
		}
		if stored < before {
			found += bit
		}
	}
	return found, nil
}

func (p *part) timeAt(ctx context.Context, offset geo.Offset) (int64, error) {
	if offset < p.stored.First {
		return math.MinInt64, nil
	}
	if offset > p.stored.Last {
		return math.MaxInt64, nil
	}
	if stored, cached := p.times[offset]; cached {
		return stored, nil
	}
	if p.times == nil || len(p.times) >= maxTimes {
		p.times = map[geo.Offset]int64{}
	}
	for e, err := range p.log.Entries(ctx, p.id, geo.Range{First: offset, Last: p.stored.Last}) {
		if err != nil {
			return 0, err
		}
		p.times[offset] = e.Time
		return e.Time, nil
	}
	return math.MaxInt64, nil
}
