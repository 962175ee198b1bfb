package sequence

import (
	"context"

	"geomq/geo"
)

// A Reader delivers messages in this region's order, and passes over those that its position covers. Its caller
// fetches the messages, and may filter them.
type Reader struct {
	// Position covers the messages that have been delivered or are not wanted. The caller may advance it.
	Position Position
	lowest   uint64 // the lowest number that the next message may have
	plan     Plan
}

// NewReader returns a Reader that continues after a position, with numbers of at least lowest.
func NewReader(position Position, lowest uint64) *Reader {
	return &Reader{Position: position.Clone(), lowest: lowest}
}

// A Plan is a section of the order, with its numbers.
type Plan struct {
	runs    []plannedRun
	segment Segment
	until   uint64     // the first rank that segment does not number
	next    geo.Offset // the offset of the first record that has not been read
}

// plannedRun has the offsets of a run, and the rank of the first.
type plannedRun struct {
	part    geo.CommitLog
	offsets geo.Range
	rank    uint64
}

// A Step is what a Reader does next. If Part is the zero value, it needs a new plan.
type Step struct {
	Part geo.CommitLog
	// Number is that of the part's next message. If it is 0, the caller has no message of the part, but the order has
	// its offsets up to Through. The caller must fetch one, or advance the position over those that it does not want.
	Number  uint64
	Through geo.Offset
	// Generation is that of the order.
	Generation uint64
}

// Next returns the next step. head returns the offset of the first wanted message of a part after the position, or 0
// if the caller has not fetched it.
func (r *Reader) Next(head func(geo.CommitLog) geo.Offset) Step {
	for ; len(r.plan.runs) > 0; r.plan.runs = r.plan.runs[1:] {
		run := r.plan.runs[0]
		offset := head(run.part)
		if offset > 0 {
			r.Position.Advance(run.part, offset-1)
		}
		if r.Position[run.part] >= run.offsets.Last {
			continue
		}
		step := Step{Part: run.part, Through: run.offsets.Last, Generation: r.plan.segment.Generation}
		if offset == 0 {
			return step
		}
		rank := run.rank + uint64(offset-run.offsets.First)
		if rank >= r.plan.until {
			break
		}
		step.Number = r.plan.segment.number(rank)
		return step
	}
	return Step{}
}

// Delivered records the delivery of a message with a number.
func (r *Reader) Delivered(part geo.CommitLog, offset geo.Offset, number uint64) {
	r.Position.Advance(part, offset)
	r.lowest = number + 1
}

// Follow replaces the reader's plan.
func (r *Reader) Follow(plan Plan) { r.plan = plan }

// A Request asks for a plan. It shares no memory with its Reader.
type Request struct {
	// Position is the reader's. The caller may advance it.
	Position Position
	// Fetched has, for each part of which the caller has messages, the offsets of the first and the last.
	Fetched map[geo.CommitLog]geo.Range
	lowest  uint64
	near    geo.Offset
}

// Request returns the request for the reader's next plan. fetched must not be empty.
func (r *Reader) Request(fetched map[geo.CommitLog]geo.Range) Request {
	request := Request{Position: r.Position.Clone(), Fetched: fetched, lowest: r.lowest, near: r.plan.next}
	for part, offsets := range fetched {
		request.Position.Advance(part, offsets.First-1)
	}
	return request
}

// goal returns the goal of ordering at least one fetched message, and if possible all of one part.
func (r Request) goal() goal {
	first, last := Position{}, Position{}
	for part, offsets := range r.Fetched {
		first[part] = offsets.First
		last[part] = offsets.Last
	}
	return goal{
		needed: func(end Position) bool { return end.reachesAny(first) },
		wanted: func(end Position) bool { return end.reachesAny(last) },
	}
}

// Plan returns the section of the order that follows a reader's position. It extends the order if that has none of the
// fetched messages, and renumbers it if the reader has had higher numbers.
func (o *Order) Plan(ctx context.Context, messages Messages, request Request) (Plan, error) {
	g := request.goal()
	for ctx.Err() == nil {
		t, err := o.extend(ctx, messages, g)
		if err != nil {
			return Plan{}, err
		}
		first, ok, err := o.search(ctx, o.region, t.records, request.near, func(r Record) bool {
			return r.Generation > t.generation || (r.Generation == t.generation && !request.Position.Covers(r.End()))
		})
		switch {
		case err != nil:
			return Plan{}, err
		case ok && first.Generation > t.generation:
			continue
		case !ok || !request.Position.Covers(first.From):
			// The records of messages that the reader wants have expired or are damaged.
			if err := o.Abandon(ctx, t.generation); err != nil {
				return Plan{}, err
			}
			continue
		}
		plan, err := o.readRuns(ctx, first, t, request.Position, g)
		if err != nil {
			return Plan{}, err
		}
		numbered, err := o.number(ctx, &plan, t, request)
		if err != nil || numbered {
			return plan, err
		}
	}
	return Plan{}, context.Cause(ctx)
}

// readRuns returns a plan with the offsets after a position, from the record r and those that continue it.
func (o *Order) readRuns(ctx context.Context, r Record, t tail, position Position, g goal) (Plan, error) {
	var plan Plan
	end := r.From.Clone()
	rank := end.Sum() + 1
	for {
		for _, run := range r.Runs {
			first := end[run.Part] + 1
			end[run.Part] += geo.Offset(run.Count)
			wanted := geo.Range{First: max(first, position[run.Part]+1), Last: end[run.Part]}
			if wanted.First <= wanted.Last {
				plan.runs = append(plan.runs, plannedRun{part: run.Part, offsets: wanted, rank: rank + uint64(wanted.First-first)})
			}
			rank += run.Count
		}
		plan.next = r.Offset + 1
		if plan.next > t.records.Last || len(plan.runs) >= maxRuns || g.wanted(end) {
			return plan, nil
		}
		next, ok, err := o.store.Record(ctx, o.region, plan.next)
		if err != nil || !ok || next.Offset != plan.next || next.Generation != r.Generation {
			return plan, err
		}
		r = next
	}
}

// number chooses the segment of a plan. It returns false if the generation has ended meanwhile.
func (o *Order) number(ctx context.Context, plan *Plan, t tail, request Request) (ok bool, err error) {
	if err := o.reserveThrough(ctx, t.end.Sum()); err != nil {
		return false, err
	}
	rank := plan.runs[0].rank
	refreshed := false
	for {
		newest, err := o.newest()
		if err != nil || newest.Generation != t.generation {
			return false, err
		}
		plan.segment, plan.until, ok = o.covering(t.generation, rank)
		switch {
		case ok && plan.segment.number(rank) >= request.lowest:
			return true, nil
		case !refreshed:
			refreshed = true
			err = o.store.RefreshSegments(ctx)
		default:
			err = o.renumber(ctx, newest, rank, request.lowest)
		}
		if err != nil {
			return false, err
		}
	}
}
