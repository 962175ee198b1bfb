package sequence

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"geomq/geo"
	"geomq/internal/testkit/must"
)

const simLog = "ORDERS"

// simMessage identifies a message.
type simMessage struct {
	part   geo.CommitLog
	offset geo.Offset
}

// wantedBy reports whether the message passes a filter, which selects every nth offset.
func (m simMessage) wantedBy(filter int) bool { return int(m.offset)%filter == 0 }

// simOrderLog is a region's order log. An offset that is missing from records is a hole.
type simOrderLog struct {
	records map[geo.Offset][]byte
	last    geo.Offset
}

// simRegion implements Store and Messages for one region.
type simRegion struct {
	world    *simWorld
	name     geo.Region
	order    *Order
	removed  bool
	queue    geo.Queue // the queue that it writes
	holds    Position
	segments []Segment
	log      simOrderLog
	// knownSegments and knownRecords are how much it has replicated of each region.
	knownSegments map[geo.Region]int
	knownRecords  map[geo.Region]geo.Offset
	// concurrent, if set, runs once before the next write, as another broker of the region would.
	concurrent func()
}

type simWorld struct {
	t          *testing.T
	rng        *rand.Rand
	regions    []*simRegion
	ends       Position
	stored     map[simMessage]int64 // the timestamps of the messages that have not expired or been purged
	clock      int64
	exactLimit int
	numbers    map[uint64]simMessage
	counts     map[string]int
}

func newSimWorld(t *testing.T, seed uint64, counts map[string]int) *simWorld {
	w := &simWorld{t: t, rng: rand.New(rand.NewPCG(seed, 0)), ends: Position{}, stored: map[simMessage]int64{}, numbers: map[uint64]simMessage{}, counts: counts}
	w.exactLimit = []int{3, 1000}[seed%2]
	for _, name := range []geo.Region{"us-east", "eu-west", "ap-south"} {
		r := &simRegion{world: w, name: name, holds: Position{}, knownSegments: map[geo.Region]int{}, knownRecords: map[geo.Region]geo.Offset{}}
		r.log.records = map[geo.Offset][]byte{}
		r.order = r.newOrder()
		w.regions = append(w.regions, r)
	}
	return w
}

func (r *simRegion) newOrder() *Order {
	o := NewOrder(r.name, r)
	o.reserve = []uint64{256, defaultReserve}[r.world.exactLimit%2]
	return o
}

func (w *simWorld) region(name geo.Region) *simRegion {
	return w.regions[slices.IndexFunc(w.regions, func(r *simRegion) bool { return r.name == name })]
}

func (w *simWorld) anyRegion() *simRegion {
	for {
		if r := w.regions[w.rng.IntN(len(w.regions))]; !r.removed {
			return r
		}
	}
}

func (r *simRegion) Regions() (all []geo.Region) {
	for _, other := range r.world.regions {
		all = append(all, other.name)
	}
	return all
}

func (r *simRegion) Segments(region geo.Region) []Segment {
	if region == r.name {
		return r.segments
	}
	return r.world.region(region).segments[:r.knownSegments[region]]
}

func (r *simRegion) RefreshSegments(context.Context) error { return nil }
func (r *simRegion) AwaitOpen(context.Context) error       { return nil }

func (r *simRegion) runConcurrent() {
	if concurrent := r.concurrent; concurrent != nil {
		r.concurrent = nil
		concurrent()
	}
}

func (r *simRegion) AddSegment(_ context.Context, s Segment) error {
	r.runConcurrent()
	if s.Serial == uint64(len(r.segments))+1 {
		r.segments = append(r.segments, s)
		r.world.counts["segments"]++
	}
	return nil
}

func (r *simRegion) Extent(_ context.Context, region geo.Region) (geo.Range, error) {
	if region == r.name {
		return geo.Range{First: 1, Last: r.log.last}, nil
	}
	return geo.Range{First: 1, Last: r.knownRecords[region]}, nil
}

func (r *simRegion) Record(ctx context.Context, region geo.Region, from geo.Offset) (Record, bool, error) {
	extent, _ := r.Extent(ctx, region)
	for offset := from; offset <= extent.Last; offset++ {
		if data, ok := r.world.region(region).log.records[offset]; ok {
			record, err := DecodeRecord(simLog, offset, data)
			return record, true, err
		}
	}
	return Record{}, false, nil
}

func (r *simRegion) Append(_ context.Context, record Record) error {
	r.runConcurrent()
	if record.Offset != r.log.last+1 {
		r.world.counts["conflicts"]++
		return ErrConflict
	}
	r.log.last++
	r.log.records[r.log.last] = record.Encode()
	return nil
}

func (r *simRegion) Ends(context.Context) (Position, error) { return r.holds.Clone(), nil }
func (r *simRegion) ExactLimit() int                        { return r.world.exactLimit }

func (r *simRegion) Next(_ context.Context, part geo.CommitLog, after geo.Offset) (Stamp, bool, error) {
	offset := r.nextWanted(part, after, 1)
	return Stamp{Offset: offset, Time: r.world.stored[simMessage{part, offset}]}, offset > 0, nil
}

// nextWanted returns the offset of the first message after another that passes a filter, or 0.
func (r *simRegion) nextWanted(part geo.CommitLog, after geo.Offset, filter int) geo.Offset {
	for offset := after + 1; offset <= r.holds[part]; offset++ {
		m := simMessage{part, offset}
		if _, ok := r.world.stored[m]; ok && m.wantedBy(filter) {
			return offset
		}
	}
	return 0
}

// publish stores a message after a gap, with a skewed timestamp.
func (r *simRegion) publish(gap geo.Offset) {
	w := r.world
	part := geo.CommitLog{Log: simLog, Queue: r.queue, Origin: r.name}
	w.ends[part] += gap + 1
	r.holds[part] = w.ends[part]
	w.clock++
	w.stored[simMessage{part, w.ends[part]}] = w.clock + w.rng.Int64N(5)
}

func (r *simRegion) replicateMessages(source *simRegion) {
	for part, offset := range source.holds {
		r.holds.Advance(part, offset)
	}
}

func (r *simRegion) replicateOrder(source *simRegion) {
	r.knownSegments[source.name] = len(source.segments)
	r.knownRecords[source.name] = source.log.last
}

// crash loses records that no other region has, and continues after a gap as a new epoch does.
func (r *simRegion) crash() {
	var kept geo.Offset
	for _, other := range r.world.regions {
		kept = max(kept, other.knownRecords[r.name])
	}
	kept += geo.Offset(r.world.rng.IntN(int(r.log.last-kept) + 1))
	maps.DeleteFunc(r.log.records, func(offset geo.Offset, _ []byte) bool { return offset > kept })
	r.log.last += 3
}

// truncateReplica loses the end of another region's part, which is replicated again later.
func (r *simRegion) truncateReplica() {
	for _, part := range r.holds.parts() {
		if part.Origin != r.name && !r.world.region(part.Origin).removed {
			r.holds[part] /= 2
			return
		}
	}
}

// simClient keeps nothing but its highest sequence number.
type simClient struct {
	region        *simRegion
	batch, filter int
	highest       uint64
	seen          map[simMessage]bool
	repeats       int
}

// resume reads one batch after the client's highest number, and returns the number of messages.
func (c *simClient) resume() (received int) {
	r, w, ctx := c.region, c.region.world, c.region.world.t.Context()
	order := r.newOrder()
	reader := NewReader(nil, 0)
	if c.highest > 0 {
		place, err := order.Resolve(ctx, r, c.highest+1)
		if errors.Is(err, ErrNotIssued) && place.Lagging != "" {
			w.counts["refusals"]++
			return 0
		}
		must.NoError(w.t, err)
		reader = NewReader(place.Before, c.highest+1)
	}
	head := func(part geo.CommitLog) geo.Offset { return r.nextWanted(part, reader.Position[part], c.filter) }
	for received < c.batch {
		fetched := map[geo.CommitLog]geo.Range{}
		for part := range r.holds {
			if offset := head(part); offset > 0 {
				fetched[part] = geo.Range{First: offset, Last: offset}
			} else {
				reader.Position.Advance(part, r.holds[part])
			}
		}
		if len(fetched) == 0 {
			break
		}
		step := reader.Next(head)
		if step.Number > 0 {
			m := simMessage{step.Part, head(step.Part)}
			c.receive(m, step.Number)
			reader.Delivered(m.part, m.offset, step.Number)
			received++
			continue
		}
		if step.Through > r.holds[step.Part] {
			w.counts["abandoned orders"]++
			must.NoError(w.t, order.Abandon(ctx, step.Generation))
		}
		plan, err := order.Plan(ctx, r, reader.Request(fetched))
		must.NoError(w.t, err)
		reader.Follow(plan)
	}
	return received
}

func (c *simClient) receive(m simMessage, number uint64) {
	w := c.region.world
	if number <= c.highest || number >= 1<<53 {
		w.t.Fatalf("received the number %d after %d", number, c.highest)
	}
	if other, ok := w.numbers[number]; ok && other != m {
		w.t.Fatalf("the number %d identifies %v and %v", number, other, m)
	}
	w.numbers[number] = m
	if c.seen[m] {
		c.repeats++
	}
	c.seen[m] = true
	c.highest = number
}

// checkBounds checks that a reader that starts at a region's first number misses no message, and that the last number
// follows all that the region holds.
func (w *simWorld) checkBounds(r *simRegion) {
	ctx := w.t.Context()
	parts := map[geo.CommitLog]geo.Range{}
	for part, last := range r.holds {
		parts[part] = geo.Range{First: last + 1, Last: last}
		if first := r.nextWanted(part, 0, 1); first > 0 {
			parts[part] = geo.Range{First: first, Last: last}
		}
	}
	first, _, err := r.order.Bounds(ctx, parts)
	must.NoError(w.t, err)
	if first < Base {
		return
	}
	place, err := r.order.Resolve(ctx, r, first)
	must.NoError(w.t, err)
	for part, offsets := range parts {
		if offsets.First <= offsets.Last && place.Before[part] >= offsets.First {
			w.t.Fatalf("starting at the first sequence of %s skips offset %d of %s", r.name, offsets.First, part)
		}
	}
}

// checkGet checks that no region takes an issued number for another message.
func (w *simWorld) checkGet(r *simRegion, number uint64) {
	place, err := r.order.Resolve(w.t.Context(), r, number)
	if errors.Is(err, ErrNotIssued) && place.Lagging != "" {
		return
	}
	must.NoError(w.t, err)
	if got := (simMessage{place.Part, place.Offset}); place.Offset > 0 && got != w.numbers[number] {
		w.t.Fatalf("%s resolves %d to %v, but it was issued for %v", r.name, number, got, w.numbers[number])
	}
}

// fault causes one random fault or operation.
func (w *simWorld) fault() {
	r := w.anyRegion()
	switch w.rng.IntN(7) {
	case 0:
		r.crash()
	case 1:
		r.truncateReplica()
	case 2: // retention of messages
		limit := w.rng.Int64N(w.clock/2 + 1)
		maps.DeleteFunc(w.stored, func(_ simMessage, time int64) bool { return time < limit })
	case 3: // retention of the order
		limit := geo.Offset(w.rng.IntN(int(r.log.last) + 2))
		maps.DeleteFunc(r.log.records, func(offset geo.Offset, _ []byte) bool { return offset < limit })
	case 4: // a purge by subject
		maps.DeleteFunc(w.stored, func(m simMessage, _ int64) bool { return m.part.Origin == r.name && m.offset%7 == 0 })
	case 5:
		r.publish(40) // a new epoch
	case 6:
		if r == w.regions[2] {
			w.regions[0].replicateMessages(r)
			r.removed = true
		}
	}
}

// run lets clients read while regions publish and replicate, and checks in the end that they have skipped nothing.
func (w *simWorld) run(faults bool) {
	var clients []*simClient
	for _, batch := range []int{1, 5, 100, 1} {
		clients = append(clients, &simClient{region: w.anyRegion(), batch: batch, filter: 1 + 2*w.rng.IntN(2), seen: map[simMessage]bool{}})
	}
	// Without faults, the last client stays in its region.
	movers := clients[:3]
	if faults {
		movers = clients
	}
	paused := map[[2]geo.Region]bool{}
	for range 400 {
		source, sink := w.anyRegion(), w.anyRegion()
		link := [2]geo.Region{source.name, sink.name}
		client := clients[w.rng.IntN(len(clients))]
		if client.region.removed {
			client.region = sink
		}
		switch p := w.rng.IntN(100); {
		case p < 25:
			source.publish(0)
		case p < 45 && !paused[link]:
			sink.replicateMessages(source)
		case p < 62 && source != sink:
			sink.replicateOrder(source)
		case p < 64:
			paused[link] = !paused[link]
		case p < 67:
			movers[w.rng.IntN(len(movers))].region = sink
		case p < 68:
			source.queue++
		case p < 71 && faults:
			w.fault()
		case p < 74:
			w.checkBounds(source)
		case p < 77 && client.highest > 0:
			w.checkGet(sink, client.highest)
		case p < 82:
			concurrent := &simClient{region: client.region, batch: 3, filter: 1, seen: map[simMessage]bool{}}
			client.region.concurrent = func() { concurrent.resume() }
			client.resume()
			client.region.concurrent = nil
		default:
			client.resume()
		}
	}

	for _, source := range slices.Concat(w.regions, w.regions) {
		for _, sink := range w.regions {
			sink.replicateMessages(source)
			sink.replicateOrder(source)
		}
	}
	for i, c := range clients {
		if c.region.removed {
			c.region = w.anyRegion()
		}
		for runs := 0; c.resume() > 0; runs++ {
			if runs > len(w.stored) {
				w.t.Fatalf("client %d does not reach the end", i)
			}
		}
		for m := range w.stored {
			if m.wantedBy(c.filter) && !c.seen[m] {
				w.t.Fatalf("client %d has skipped %v", i, m)
			}
		}
	}
	if stayer := clients[3]; !faults && stayer.repeats > 0 {
		w.t.Fatalf("a client that stayed in %s received %d messages twice", stayer.region.name, stayer.repeats)
	}
}

func TestClientsSkipNothingAndAlwaysAdvance(t *testing.T) {
	counts := map[string]int{}
	for seed := range uint64(150) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { newSimWorld(t, seed, counts).run(seed%3 > 0) })
	}
	t.Log(counts)
	for _, event := range []string{"segments", "conflicts", "abandoned orders"} {
		if counts[event] == 0 {
			t.Errorf("the simulation had no %s", event)
		}
	}
}

// read returns the messages of one batch, in the order of their numbers.
func (c *simClient) read() (messages []simMessage) {
	before := c.highest
	c.resume()
	numbers := c.region.world.numbers
	for _, number := range slices.Sorted(maps.Keys(numbers)) {
		if number > before && number <= c.highest {
			messages = append(messages, numbers[number])
		}
	}
	return messages
}

// replicatedWorld returns regions that all have the same n messages, which their origins have published in turn.
func replicatedWorld(t *testing.T, n int) *simWorld {
	w := newSimWorld(t, 1, map[string]int{})
	for i := range n {
		w.clock += 10 // more than the skew
		w.regions[i%3].publish(0)
	}
	for _, source := range w.regions {
		for _, sink := range w.regions {
			sink.replicateMessages(source)
		}
	}
	return w
}

func TestMoveRepeatsNothingIfTheOrderIsReplicated(t *testing.T) {
	w := replicatedWorld(t, 60)
	c := &simClient{batch: 4, filter: 1, seen: map[simMessage]bool{}}
	for i := range 15 {
		previous := c.region
		c.region = w.regions[i%3]
		if previous != nil {
			c.region.replicateOrder(previous)
		}
		c.resume()
	}
	if len(c.seen) != 60 || c.repeats != 0 {
		t.Errorf("received %d messages and %d repeats, want 60 and 0", len(c.seen), c.repeats)
	}
}

func TestBacklogIsOrderedByTimeWhoeverReadsFirst(t *testing.T) {
	w := replicatedWorld(t, 90)
	r := w.regions[0]
	parts := map[geo.CommitLog]geo.Range{}
	for part, last := range r.holds {
		parts[part] = geo.Range{First: 1, Last: last}
	}
	first, last, err := r.order.Bounds(t.Context(), parts)
	must.NoError(w.t, err)

	filtered := &simClient{region: r, batch: 100, filter: 10, seen: map[simMessage]bool{}}
	filtered.resume()
	all := &simClient{region: r, batch: 100, filter: 1, seen: map[simMessage]bool{}}
	messages := all.read()
	byTime := func(a, b simMessage) int { return int(w.stored[a] - w.stored[b]) }
	if len(messages) != 90 || !slices.IsSortedFunc(messages, byTime) {
		t.Errorf("received %v", messages)
	}
	if all.highest != last || last-first != 89 {
		t.Errorf("the log had the sequences %d to %d, and the last message has %d", first, last, all.highest)
	}
}

// A partitioned region reserves and issues far more numbers than usual, and then loses its disk.
func TestLostSegmentsAreNotIssuedAgain(t *testing.T) {
	w := replicatedWorld(t, 3)
	r := w.regions[0]
	unseen := geo.Offset(10 * lostReserves * r.order.reserve)
	c := &simClient{region: r, batch: 10, filter: 1, seen: map[simMessage]bool{}}
	c.resume()
	replicated := len(r.segments)
	r.publish(unseen)
	c.resume()

	r.segments = r.segments[:replicated]
	r.log.last += unseen // the gap of its recovery
	must.Get(r.newOrder().readTail(t.Context()))(t)
	newest := r.segments[len(r.segments)-1]
	if first := newest.number(1); first <= c.highest {
		t.Errorf("the numbers continue at %d, but had reached %d", first, c.highest)
	}
}

func TestClientCannotPushTheNumbersUp(t *testing.T) {
	w := replicatedWorld(t, 3)
	r := w.regions[0]
	for _, other := range w.regions {
		slot, _ := chooseSlot(other.name, r.Regions())
		for _, number := range []uint64{numberAt(slot, 1<<30), 1<<64 - 1} {
			if _, err := r.order.Resolve(t.Context(), r, number); !errors.Is(err, ErrNotIssued) {
				t.Errorf("resolving %d: %v", number, err)
			}
		}
	}
}
