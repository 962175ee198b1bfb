package copies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/dedupe"
	"geomq/geo"
)

const (
	// addBatch is the number of messages that are added to the table at once.
	addBatch = 256
	// minReach is the lower limit for loader.reach.
	minReach = 2 * time.Second
	// compactInterval is the longest time for which the table keeps messages that no period needs.
	compactInterval = time.Minute
)

// Producers retry within seconds, and there may be no time to read the whole dedupe.CopyWindow. It is therefore read in these steps.
var reaches = [...]time.Duration{5 * time.Second, 30 * time.Second, 2 * time.Minute, dedupe.CopyWindow}

var (
	errFull  = errors.New("the index is full")
	errYield = errors.New("the time slice has ended")
)

// loader reads a log into the table of an Index.
type loader struct {
	index    *Index
	log      Log
	maxSlots int
	parts    []*part // by number
	// reach is the dedupe.CopyWindow, or less after an overflow.
	reach     time.Duration
	following bool // Index.follow is running
	// busy is set if a part has grown since Index.follow has last looked, or if a query would not notice its growth.
	busy                      bool
	compactedAt, overflowedAt time.Time
	yieldAt                   time.Time
	warnedAt                  map[warning]time.Time
}

// loadForQuery loads a period for which a group is waiting. If that fails, the group continues, and loadActive completes it.
// It returns false at the end of a time slice.
func (l *loader) loadForQuery(ctx context.Context, at period) (done bool) {
	if !l.following {
		l.following = true
		l.index.start(l.index.follow)
	}
	l.refresh(ctx)
	err := l.load(ctx, at)
	switch {
	case errors.Is(err, errYield):
		outdated := make(chan struct{})
		close(outdated)
		l.index.cover(at, []<-chan struct{}{outdated}) // a compaction must keep what has been read
		return false
	case errors.Is(err, context.DeadlineExceeded):
		l.warn(tooSlow, "the other regions' messages could not be read in time")
	case err != nil && ctx.Err() == nil:
		l.warn(failed, err.Error())
	}
	return true
}

// loadActive loads the new entries for all periods, or frees the table if none is left. It returns false at the end of a time slice.
func (l *loader) loadActive(ctx context.Context) (done bool) {
	periods := l.index.activePeriods(periodTimeout)
	if len(periods) == 0 {
		l.retain(make([]geo.Ranges, len(l.parts)), 0)
		l.reach = dedupe.CopyWindow
		l.following = false
		return true
	}
	l.refresh(ctx)
	if time.Since(l.compactedAt) > compactInterval {
		_ = l.compact(ctx, periods[0]) // a lasting error also fails a query, which reports it
	}
	for _, at := range periods {
		if ctx.Err() != nil || !l.index.covers(at) {
			continue
		}
		if err := l.load(ctx, at); errors.Is(err, errYield) { // likewise for other errors
			return false
		}
	}
	return true
}

// refresh reads the extents of all parts.
func (l *loader) refresh(ctx context.Context) {
	for _, p := range l.parts {
		p.available = false
	}
	for _, id := range l.log.Parts() {
		number := slices.IndexFunc(l.parts, func(p *part) bool { return p.id == id })
		if number < 0 {
			number = len(l.parts)
			l.parts = append(l.parts, &part{id: id, number: number, log: l.log})
			l.index.addPart(id)
		}
		p := l.parts[number]
		before := p.stored
		p.refresh(ctx)
		l.busy = l.busy || p.stored != before || !p.available || p.grown == nil
	}
}

// load adds the possible copies of a period's messages to the table.
func (l *loader) load(ctx context.Context, at period) (err error) {
	var grown []<-chan struct{}
	for _, reach := range reaches {
		for _, p := range l.parts {
			if !p.available || p.id.Origin == at.origin {
				continue
			}
			offsets, partErr := l.loadPart(ctx, p, at, reach)
			if errors.Is(partErr, errYield) {
				return partErr
			}
			if errors.Is(partErr, errFull) || (partErr != nil && ctx.Err() != nil) {
				l.index.cover(at, nil)
				return partErr
			}
			p.available = partErr == nil
			err = cmp.Or(err, partErr)
			reachesEnd := offsets.Len() == 0 || offsets.Last == p.stored.Last
			if reach == dedupe.CopyWindow && p.available && reachesEnd {
				grown = append(grown, p.grown)
			}
		}
	}
	l.index.cover(at, grown)
	return err
}

// loadPart loads and returns the offsets of a part that are within reach of a period.
func (l *loader) loadPart(ctx context.Context, p *part, at period, reach time.Duration) (geo.Range, error) {
	for {
		offsets, err := p.around(ctx, at, min(reach, l.reach))
		missing := p.loaded.Without(offsets)
		if err != nil || len(missing) == 0 {
			return offsets, err
		}
		err = l.read(ctx, p, missing[0])
		if errors.Is(err, errFull) {
			err = l.compact(ctx, at)
		}
		if err != nil {
			return offsets, err
		}
	}
}

// read adds the messages in a range to the table. After an error, those before it stay loaded.
func (l *loader) read(ctx context.Context, p *part, r geo.Range) error {
	batch := make([]slot, 0, addBatch)
	done := geo.Range{First: r.First, Last: r.First - 1}
	defer func() {
		l.index.add(batch)
		p.loaded = p.loaded.Add(done)
	}()
	count := 0
	for e, err := range l.log.Entries(ctx, p.id, r) {
		if err != nil {
			return err
		}
		if len(batch) >= l.index.table.room() {
			return errFull
		}
		if hash := hashOf(e); hash != 0 {
			batch = append(batch, newSlot(hash, p.number, e.Offset))
		}
		done.Last = e.Offset
		count++
		if count%addBatch != 0 {
			continue
		}
		if time.Now().After(l.yieldAt) {
			return cmp.Or(ctx.Err(), errYield)
		}
		l.index.add(batch)
		batch = batch[:0]
	}
	done = r
	return nil
}

// compact makes room in the table. It keeps the messages that the active periods and the current one need. If those are too many,
// it first forgets the periods that groups have just left, and then reduces the reach.
func (l *loader) compact(ctx context.Context, current period) error {
	l.compactedAt = time.Now()
	limit := l.maxSlots * 5 / 8
	for timeout := periodTimeout; ; {
		needed, err := l.needed(ctx, append(l.index.activePeriods(timeout), current))
		if err != nil {
			return err
		}
		count := 0
		for range l.index.table.within(needed) {
			count++
		}
		switch {
		case count <= limit:
			l.retain(needed, count)
			if count < limit/4 && time.Since(l.overflowedAt) > compactInterval {
				l.reach = min(2*l.reach, dedupe.CopyWindow)
			}
			return nil
		case timeout > time.Second:
			timeout = time.Second
		case l.reach/2 >= minReach:
			l.reach /= 2
			l.overflowedAt = time.Now()
			l.warn(overflow, fmt.Sprintf("the other regions have stored more than %d messages with IDs within %s, so only the nearest in time are compared", limit, dedupe.CopyWindow))
		default:
			return errFull
		}
	}
}

// needed returns the offsets of each part that are within reach of any of the periods.
func (l *loader) needed(ctx context.Context, periods []period) ([]geo.Ranges, error) {
	needed := make([]geo.Ranges, len(l.parts))
	for _, p := range l.parts {
		for _, at := range periods {
			if !p.available || p.id.Origin == at.origin {
				continue
			}
			offsets, err := p.around(ctx, at, l.reach)
			if err != nil {
				return nil, err
			}
			needed[p.number] = needed[p.number].Add(offsets)
		}
	}
	return needed, nil
}

// retain replaces the table with one that has only the count messages at these offsets.
func (l *loader) retain(offsets []geo.Ranges, count int) {
	next := table{slots: make([]slot, min(max(4*count, minSlots), l.maxSlots))}
	for s := range l.index.table.within(offsets) {
		next.add(s)
	}
	for _, p := range l.parts {
		p.loaded = geo.Common(p.loaded, offsets[p.number])
	}
	l.index.setTable(next)
}

type warning int

const (
	overflow warning = iota
	tooSlow
	failed
)

// warn reports each kind of warning at most once in a dedupe.CopyWindow.
func (l *loader) warn(kind warning, reason string) {
	if time.Since(l.warnedAt[kind]) > dedupe.CopyWindow {
		l.warnedAt[kind] = time.Now()
		l.log.Warn(reason)
	}
}
