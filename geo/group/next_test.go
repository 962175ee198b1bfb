package group

import (
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"geomq/geo"
)

// region is a simulated region with a minimal consumer.
type region struct {
	name   geo.Region
	alive  bool
	end    geo.Offset // last offset of its replica
	known  Progress
	worker geo.Region // the region that it thinks should work

	exists, paused bool
	life, turn     uint64
	next           geo.Offset // next offset to deliver
	open           map[geo.Offset]bool
}

func (r *region) String() string { return string(r.name) }

func (r *region) here() Here {
	var open []geo.Offset
	for o := range r.open {
		open = append(open, o)
	}
	slices.Sort(open)
	h := Here{Exists: r.exists, Paused: r.paused, Life: r.life, Turn: r.turn, Open: len(open)}
	if r.exists {
		h.Done = Except(r.next-1, open)
	}
	return h
}

// world holds the regions that process one part, origin first.
type world struct {
	regions []*region
	starts  []Start                       // one per incarnation
	acked   map[Start]map[geo.Offset]bool // acks by any member, per incarnation
	begun   map[geo.Offset]int            // deliveries per offset
}

// reset resets the group to floor, by an operation that p sees first.
func (w *world) reset(p *region, floor geo.Offset) {
	start := Start{Life: uint64(len(w.starts) + 1), Floor: floor}
	w.starts, w.acked[start] = append(w.starts, start), map[geo.Offset]bool{}
	p.known = Begin(start, "a")
}

func (w *world) start(life uint64) Start { return w.starts[life-1] }

func newWorld() *world {
	w := &world{acked: map[Start]map[geo.Offset]bool{}, begun: map[geo.Offset]int{}}
	for _, name := range []geo.Region{"a", "b", "c"} {
		w.regions = append(w.regions, &region{name: name, alive: true, worker: "a"})
	}
	w.reset(w.regions[0], 0)
	for _, p := range w.regions {
		p.known = w.regions[0].known
	}
	return w
}

func (w *world) region(name geo.Region) *region {
	at := slices.IndexFunc(w.regions, func(p *region) bool { return p.name == name })
	return w.regions[at]
}

// look has a region read its consumer's state and execute the next step.
func (w *world) look(p *region, settled bool) Step {
	if h := p.here(); h.Exists && h.Life == p.known.Life {
		p.known = p.known.Merge(Progress{Life: h.Life, Done: h.Done})
	}
	holder := w.region(p.known.Turn.Region)
	view := View{
		Self: p.name, Worker: p.worker, Gone: !holder.alive, Settled: settled, Progress: p.known, Here: p.here(), End: p.end,
	}
	step := Next(view)
	switch step {
	case Make:
		p.exists, p.paused, p.next, p.open = true, true, 1, map[geo.Offset]bool{}
		p.life, p.turn = 0, 0
	case Hold:
		p.paused = true
	case Serve:
		if p.known.Owes(p.name) {
			p.known, _ = p.known.Compare(view.Own())
			break
		}
		p.known = p.known.Give(view.Own())
		p.next, p.open = p.known.Done.Floor()+1, map[geo.Offset]bool{}
		p.life, p.turn, p.paused = p.known.Life, p.known.Turn.Number, false
	case Resume:
		p.paused = false
	case HandOver:
		p.known = p.known.HandOver(p.worker, view.Own())
	case Take:
		p.known = p.known.Take(p.name)
	}
	return step
}

// deliver delivers the next message to a member.
func (w *world) deliver(p *region) {
	if p.exists && !p.paused && p.next <= p.end {
		p.open[p.next] = true
		w.begun[p.next]++
		p.next++
	}
}

func (w *world) ack(p *region, o geo.Offset) {
	if p.open[o] {
		delete(p.open, o)
		if p.life > 0 {
			w.acked[w.start(p.life)][o] = true
		}
	}
}

// check verifies I6: a position contains only acknowledged offsets.
func (w *world) check(t *rapid.T) {
	for _, p := range w.regions {
		start := w.start(p.known.Life)
		for o := range set(p.known.Done) {
			if o > start.Floor && !w.acked[start][o] {
				t.Fatalf("%s considers %d done, but it was never acknowledged", p.name, o)
			}
		}
	}
}

// settle connects all regions and runs until all messages are processed.
func (w *world) settle(t *rapid.T, end geo.Offset) {
	for _, p := range w.regions {
		p.alive, p.worker, p.end = true, "b", end
	}
	for range 10 * (int(end) + 20) {
		for _, p := range w.regions {
			w.look(p, true)
			w.deliver(p)
			for o := range p.open {
				w.ack(p, o)
			}
			for _, q := range w.regions {
				q.known = q.known.Merge(p.known)
			}
		}
		w.check(t)
	}
	start := w.starts[len(w.starts)-1]
	for o := start.Floor + 1; o <= end; o++ {
		if !w.acked[start][o] {
			t.Fatalf("offset %d of %d was never processed: %v", o, end, w.region("b").known)
		}
	}
	for _, p := range w.regions {
		if p.paused != (p.name != "b") {
			t.Fatalf("%s is paused: %t, while b should work", p.name, p.paused)
		}
	}
}

// TestNoMessageIsSkippedUnderRandomFaults checks that every message is processed despite crashes, false suspicions,
// conflicting assignments, lost updates and consumers, and resets.
func TestNoMessageIsSkippedUnderRandomFaults(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld()
		end := geo.Offset(0)
		for range rapid.IntRange(1, 150).Draw(t, "steps") {
			p := rapid.SampledFrom(w.regions).Draw(t, "region")
			q := rapid.SampledFrom(w.regions).Draw(t, "other")
			switch rapid.IntRange(0, 9).Draw(t, "what") {
			case 0:
				end++
				w.regions[0].end = end
			case 1:
				p.end = min(p.end+geo.Offset(rapid.IntRange(1, 3).Draw(t, "copied")), end)
			case 2:
				p.alive = !p.alive
			case 3:
				p.worker = q.name
			case 4, 5:
				q.known = q.known.Merge(p.known)
			case 6:
				w.deliver(p)
			case 7:
				for o := range p.open {
					w.ack(p, o)
					break
				}
			case 8:
				switch rapid.IntRange(0, 19).Draw(t, "rare") {
				case 0:
					p.exists = false
				case 1:
					w.reset(p, geo.Offset(rapid.IntRange(0, int(end)).Draw(t, "floor")))
				}
			default:
				w.look(p, rapid.Bool().Draw(t, "settled"))
			}
			w.check(t)
		}
		w.settle(t, end)
	})
}

// TestHandoverRedeliversNothing checks that the assigned region lets its members finish first.
func TestHandoverRedeliversNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld()
		const end = 30
		for _, p := range w.regions {
			p.end = end
		}
		for range 400 {
			if rapid.IntRange(0, 9).Draw(t, "moved") == 0 {
				worker := rapid.SampledFrom(w.regions).Draw(t, "worker").name
				for _, p := range w.regions {
					p.worker = worker
				}
			}
			p := rapid.SampledFrom(w.regions).Draw(t, "region")
			for _, q := range w.regions {
				p.known = p.known.Merge(q.known)
			}
			w.look(p, false)
			w.deliver(p)
			for o := range p.open {
				if rapid.Bool().Draw(t, "acked") {
					w.ack(p, o)
				}
			}
		}
		for o, times := range w.begun {
			if times > 1 {
				t.Fatalf("offset %d was delivered %d times", o, times)
			}
		}
	})
}

// TestRolledBackConsumerIsRepositioned covers a consumer that had messages in flight when its disk image was taken. It
// must adopt the position that other regions know.
func TestRolledBackConsumerIsRepositioned(t *testing.T) {
	here := Here{Exists: true, Paused: true, Life: 1, Done: Except(12, []geo.Offset{11, 12}), Open: 2}
	for known, want := range map[geo.Offset]Step{10: Resume, 1000: Serve} {
		progress := Progress{Life: 1, Turn: Turn{Region: "a"}, Done: UpTo(known)}
		if next := Next(View{Self: "a", Worker: "a", Settled: true, Progress: progress, Here: here, End: 1000}); next != want {
			t.Errorf("with everything through %d done: want step %s, got %s", known, want, next)
		}
	}
}

func TestMergeIsOrderIndependent(t *testing.T) {
	progress := func(t *rapid.T, name string) Progress {
		p := Progress{
			Life: uint64(rapid.IntRange(1, 2).Draw(t, "life")), Done: position(t, name),
			Turn: Turn{uint64(rapid.IntRange(0, 2).Draw(t, "turn")), rapid.SampledFrom([]geo.Region{"a", "b"}).Draw(t, "of")},
		}
		if rapid.Bool().Draw(t, "ahead") {
			p.Ahead = &Ahead{rapid.SampledFrom([]geo.Region{"a", "b"}).Draw(t, "ahead of"), geo.Offset(rapid.IntRange(1, 3).Draw(t, "through")), 1}
		}
		for range rapid.IntRange(0, 5).Draw(t, "failovers") {
			number := func(label string) uint64 { return rapid.Uint64Range(0, 6).Draw(t, label) }
			f := Failover{Term: number("term"), StandIn: "b", From: geo.Offset(number("from")), Through: geo.Offset(number("through"))}
			f.Ended = f.Through > 3
			p.Failovers = p.Failovers.merge(Failovers{f})
		}
		switch rapid.IntRange(0, 3).Draw(t, "interim") {
		case 0:
			p.Interim = &Interim{Over: true}
		case 1:
			p.Interim = &Interim{From: "c", Given: position(t, name+" given"), Worked: position(t, name+" worked")}
		}
		return p
	}
	rapid.Check(t, func(t *rapid.T) {
		p, q, r := progress(t, "p"), progress(t, "q"), progress(t, "r")
		one, other := p.Merge(q).Merge(r), r.Merge(p).Merge(q).Merge(p)
		if !reflect.DeepEqual(one, other) {
			t.Fatalf("%+v and %+v", one, other)
		}
		if !one.Knows(p) || !one.Knows(q) || !one.Knows(r) {
			t.Fatalf("%v does not know all of %v, %v, %v", one, p, q, r)
		}
	})
}

// A restarted region with outdated region states can take the assignment and return it at once. The members of the
// region that was interrupted still have messages in flight.
func TestReturnedAssignmentWaitsForMessagesInFlight(t *testing.T) {
	interrupted := View{
		Self: "a", Worker: "a", End: 100,
		Progress: Progress{Life: 1, Turn: Turn{Number: 4, Region: "a"}, Done: UpTo(48)},
		Here:     Here{Exists: true, Paused: true, Life: 1, Turn: 2, Done: UpTo(48), Open: 20},
	}
	for name, c := range map[string]struct {
		change func(*View)
		want   Step
	}{
		"in flight":           {func(*View) {}, Rest},
		"all acknowledged":    {func(v *View) { v.Here.Open = 0 }, Serve},
		"grace period passed": {func(v *View) { v.Settled = true }, Serve},
		"group was reset":     {func(v *View) { v.Progress.Life = 2 }, Serve},
	} {
		v := interrupted
		c.change(&v)
		if got := Next(v); got != c.want {
			t.Errorf("%s: got step %q, want %q", name, got, c.want)
		}
	}
}
