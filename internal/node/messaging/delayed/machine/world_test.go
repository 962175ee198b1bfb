package machine

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"geomq/geo"
	"geomq/geo/schedule"
)

var regions = []geo.Region{"ap-south", "eu-west", "us-east"}

// world simulates regions that crash, restart and replicate late. Each executes tasks as the package requires, and may
// crash between any two steps.
type world struct {
	t         *rapid.T
	now       time.Time
	places    map[geo.Region]*region
	decided   []map[geo.Region]geo.Region // failover assignments, newest last
	held      []Position
	sent      map[Position]bool // messages published in any log, or skipped for a published copy
	stalled   bool              // only the logs of pending messages are replicated
	disrupted bool              // a region crashed mid-task, or was wrongly declared down
}

// region is one simulated region. Its volatile state is reset on restart.
type region struct {
	name  geo.Region
	clock time.Duration // clock skew
	// The local copies of all regions' logs.
	later    map[geo.Region][]Record
	shop     map[geo.Region][]publication
	lastSeen int // index of the last decision seen

	dead    bool
	machine *Machine
	acts    map[geo.Region]bool
	wrote   time.Time
}

type publication struct {
	Position
	at time.Time
}

func newWorld(t *rapid.T) *world {
	w := &world{t: t, now: noon, places: map[geo.Region]*region{}, sent: map[Position]bool{}}
	home := map[geo.Region]geo.Region{}
	for _, r := range regions {
		home[r] = r
		w.places[r] = &region{name: r, later: map[geo.Region][]Record{}, shop: map[geo.Region][]publication{}}
		w.places[r].clock = rapid.SampledFrom([]time.Duration{0, 0, time.Hour, -time.Hour}).Draw(t, "clock of "+string(r))
		w.places[r].begin()
	}
	w.decided = append(w.decided, home)
	return w
}

func (p *region) begin() {
	p.dead, p.machine, p.acts, p.wrote, p.lastSeen = false, &Machine{}, map[geo.Region]bool{}, time.Time{}, 0
}

func (w *world) any(label string, fit func(*region) bool) *region {
	var all []geo.Region
	for _, r := range regions {
		if fit(w.places[r]) {
			all = append(all, r)
		}
	}
	if len(all) == 0 {
		return nil
	}
	return w.places[rapid.SampledFrom(all).Draw(w.t, label)]
}

func isAlive(p *region) bool { return !p.dead }

// at returns the time on a region's clock.
func (w *world) at(p *region) time.Time { return w.now.Add(p.clock) }

// write appends a record, which is durable at once.
func (w *world) write(p *region, r Record) {
	r.At = w.at(p)
	p.later[p.name] = append(p.later[p.name], r)
	if r.Kind.IsOutcome() {
		p.wrote = r.At
	}
}

// copy replicates some entries from one region to another.
func (w *world) copy(to, from *region, some int) {
	for _, r := range regions {
		if r == to.name {
			continue
		}
		a, b := len(to.later[r]), len(from.later[r])
		to.later[r] = append(to.later[r], from.later[r][min(a, b):min(a+some, b)]...)
		if w.stalled {
			continue
		}
		a, b = len(to.shop[r]), len(from.shop[r])
		to.shop[r] = append(to.shop[r], from.shop[r][min(a, b):min(a+some, b)]...)
	}
	to.lastSeen = min(max(to.lastSeen, from.lastSeen), to.lastSeen+some)
}

// read feeds the local logs to the machine.
func (p *region) read() {
	for _, r := range regions {
		for i := int(p.machine.Read(r)); i < len(p.later[r]); i++ {
			p.machine.Take(r, geo.Offset(i+1), p.later[r][i])
		}
	}
}

// knows reports whether a region has all records and decisions of the live regions.
func (w *world) knows(p *region) bool {
	for _, r := range regions {
		other := w.places[r]
		if other.dead {
			continue
		}
		if other.lastSeen > p.lastSeen {
			return false
		}
		for _, log := range regions {
			if len(other.later[log]) > len(p.later[log]) {
				return false
			}
		}
	}
	return true
}

// act executes the due tasks. The region crashes after the given number of steps.
func (w *world) act(p *region, steps int) {
	p.read()
	table := w.decided[p.lastSeen]
	for _, origin := range regions {
		if table[origin] != p.name {
			delete(p.acts, origin)
			continue
		}
		if !p.acts[origin] {
			if !w.knows(p) {
				continue
			}
			if found := p.unrecorded(); len(found) > 0 {
				w.write(p, NewRecord(schedule.Sent, found...))
				p.read()
			}
			p.acts[origin] = true
		}
		if origin == p.name {
			for _, t := range p.machine.Foreign(origin, 5) {
				w.write(p, NewRecord(t.Kind, t.Position))
			}
		}
		tasks := w.filterCopies(p, p.machine.Due(w.at(p), origin, 5))
		if len(tasks) == 0 {
			continue
		}
		step := func() bool { steps--; p.dead, w.disrupted = steps < 0, w.disrupted || steps < 0; return !p.dead }
		if w.at(p).Sub(p.wrote) > time.Second {
			if !step() {
				return
			}
			w.write(p, NewRecord(schedule.Sent))
		}
		ends := map[schedule.Kind][]Position{}
		var receipt Receipt
		for _, t := range tasks {
			if !step() {
				return
			}
			if t.Kind == schedule.Sent {
				receipt.Add(string(p.name), geo.Offset(len(p.shop[p.name])+1))
				p.shop[p.name] = append(p.shop[p.name], publication{t.Position, w.at(p)})
			}
			ends[t.Kind] = append(ends[t.Kind], t.Position)
		}
		for _, kind := range []schedule.Kind{schedule.Sent, schedule.Dropped, schedule.Lapsed, schedule.Check} {
			if len(ends[kind]) > 0 {
				if !step() {
					return
				}
				record := NewRecord(kind, ends[kind]...)
				if kind == schedule.Sent {
					record.Receipt = receipt
				}
				w.write(p, record)
			}
		}
		p.read()
	}
}

// filterCopies finishes or postpones the tasks of messages that have copies, and returns the others.
func (w *world) filterCopies(p *region, tasks []Task) (ready []Task) {
	replicated := func(r Receipt) bool { return int(r[0].Offset) <= len(p.shop[geo.Region(r[0].Stream)]) }
	for _, t := range tasks {
		switch {
		case slices.ContainsFunc(p.machine.Receipts(t.Position), replicated):
			if !w.holdsCopy(p, t.Position) {
				w.t.Fatalf("%s skips %s, but holds no published copy", p.name, t.Position)
			}
			w.sent[t.Position] = true
			w.write(p, NewRecord(schedule.Sent, t.Position))
		case t.Kind == schedule.Sent && p.machine.Yield(t.Position, w.at(p)):
			p.machine.Retry(t.Position)
		default:
			ready = append(ready, t)
		}
	}
	return ready
}

func (w *world) record(p Position) Record { return w.places[p.Origin].later[p.Origin][p.Offset-1] }

func (w *world) areCopies(a, b Position) bool {
	return w.record(a).Fingerprint != 0 && w.record(a).Fingerprint == w.record(b).Fingerprint
}

// holdsCopy reports whether a message would survive the loss of all other regions.
func (w *world) holdsCopy(p *region, message Position) bool {
	for _, log := range p.shop {
		if slices.ContainsFunc(log, func(e publication) bool { return w.areCopies(e.Position, message) }) {
			return true
		}
	}
	return false
}

// hold stores a pending message.
func (w *world) hold(p *region, r Record) {
	w.write(p, r)
	w.held = append(w.held, Position{p.name, geo.Offset(len(p.later[p.name]))})
}

// unrecorded returns the messages that were published but have no known outcome record.
func (p *region) unrecorded() (found []Position) {
	for _, r := range regions {
		for _, e := range p.shop[r] {
			if _, waits := p.machine.Find(e.Position); waits && !e.at.Before(p.machine.Wrote(r)) {
				found = append(found, e.Position)
			}
		}
	}
	return found
}

// decide fails dead or partitioned regions over to the next live one, and the others back.
func (w *world) decide(cut geo.Region) {
	next := map[geo.Region]geo.Region{}
	for i, r := range regions {
		next[r] = r
		for j := 1; (w.places[next[r]].dead || next[r] == cut) && j < len(regions); j++ {
			next[r] = regions[(i+j)%len(regions)]
		}
	}
	w.decided = append(w.decided, next)
	for _, r := range regions {
		if !w.places[r].dead && r != cut {
			w.places[r].lastSeen = len(w.decided) - 1 // the others learn it by replication
			break
		}
	}
}

// TestNoMessageIsLostOrSentTwice checks each log under random crashes, partitions and clock skew.
func TestNoMessageIsLostOrSentTwice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		t.Repeat(map[string]func(*rapid.T){
			"hold": func(t *rapid.T) {
				if p := w.any("in", isAlive); p != nil {
					due := w.at(p).Add(time.Duration(rapid.IntRange(0, 5000).Draw(t, "ms")) * time.Millisecond)
					half := rapid.IntRange(0, 3).Draw(t, "half") == 0
					w.hold(p, Record{Kind: schedule.Hold, Due: due, Half: half, Fingerprint: Fingerprint(len(w.held) + 1)})
				}
			},
			"retry": func(t *rapid.T) {
				if p := w.any("in", isAlive); p != nil && len(w.held) > 0 {
					w.hold(p, w.record(rapid.SampledFrom(w.held).Draw(t, "message")))
				}
			},
			"stall": func(*rapid.T) { w.stalled = !w.stalled },
			"say": func(t *rapid.T) {
				if p := w.any("in", isAlive); p != nil && len(w.held) > 0 {
					w.write(p, NewRecord(rapid.SampledFrom([]schedule.Kind{schedule.Commit, schedule.Drop}).Draw(t, "word"), rapid.SampledFrom(w.held).Draw(t, "message")))
				}
			},
			"copy": func(t *rapid.T) {
				to, from := w.any("to", isAlive), w.any("from", isAlive)
				if to != nil {
					w.copy(to, from, rapid.IntRange(1, 20).Draw(t, "some"))
				}
			},
			"act": func(t *rapid.T) {
				if p := w.any("in", isAlive); p != nil {
					w.act(p, rapid.SampledFrom([]int{0, 1, 2, 3, 5, 100, 100, 100}).Draw(t, "steps"))
				}
			},
			"return": func(t *rapid.T) {
				if p := w.any("of", func(p *region) bool { return p.dead }); p != nil {
					p.begin()
				}
			},
			"decide": func(t *rapid.T) {
				cut := geo.Region("")
				if rapid.IntRange(0, 3).Draw(t, "is one cut off") == 0 {
					cut, w.disrupted = rapid.SampledFrom(regions).Draw(t, "cut off"), true
				}
				w.decide(cut)
			},
			"time": func(t *rapid.T) {
				w.now = w.now.Add(time.Duration(rapid.IntRange(1, 3000).Draw(t, "ms")) * time.Millisecond)
			},
			"": func(t *rapid.T) { w.once() },
		})
		w.settle()
		w.once()
		w.all()
	})
}

// settle restarts all regions and runs all remaining tasks.
func (w *world) settle() {
	for _, r := range regions {
		if w.places[r].dead {
			w.places[r].begin()
		}
	}
	w.decide("")
	w.stalled = false
	w.now = w.now.Add(2 * time.Hour) // everything is due on every clock
	for range 3 * (MaxChecks + 3) {
		w.now = w.now.Add(CheckInterval)
		for range 3 {
			for _, r := range regions {
				for _, s := range regions {
					w.copy(w.places[r], w.places[s], 1<<20)
				}
				w.act(w.places[r], 1<<20)
			}
		}
	}
}

// once checks that no log has a message twice.
func (w *world) once() {
	for _, r := range regions {
		seen := map[Position]bool{}
		for _, e := range w.places[r].shop[r] {
			if seen[e.Position] {
				w.t.Fatalf("%s is in the log of %s twice", e.Position, r)
			}
			seen[e.Position], w.sent[e.Position] = true, true
		}
	}
}

// all checks that each message has an outcome that all regions know. A failover region may drop a message that a
// crashed or partitioned region has already published.
func (w *world) all() {
	ended := map[Position][]schedule.Kind{}
	for _, r := range regions {
		for _, record := range w.places[r].later[r] {
			for origin, offsets := range record.Messages {
				for _, o := range offsets {
					if p := (Position{origin, o}); record.Kind.IsOutcome() {
						ended[p] = append(ended[p], record.Kind)
					}
				}
			}
		}
	}
	for _, p := range w.held {
		sent := slices.Contains(ended[p], schedule.Sent)
		if len(ended[p]) == 0 || sent && !w.sent[p] || !sent && w.sent[p] && !w.disrupted {
			w.t.Fatalf("%s: recorded outcomes %v, but sent is %v", p, ended[p], w.sent[p])
		}
	}
	for _, r := range regions {
		for _, origin := range regions {
			if n := w.places[r].machine.Count(origin); n > 0 {
				w.t.Fatal(fmt.Sprintf("%s has %d pending messages of %s", r, n, origin))
			}
		}
	}
}

// TestKnownCopiesArePublishedOnce stores copies in several regions, of which one may be destroyed before they are due.
// No region takes over. The others act at the same moments, and replicate in between.
func TestKnownCopiesArePublishedOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		replicate := func() {
			for _, to := range regions {
				for _, from := range regions {
					w.copy(w.places[to], w.places[from], 1<<20)
				}
			}
		}
		options := rapid.SampledFrom([]schedule.Options{{At: noon.Add(20 * time.Second)}, {After: 20 * time.Second}, {Producer: "SHOP"}}).Draw(t, "options")
		for _, r := range regions {
			w.places[r].clock = time.Duration(rapid.IntRange(-500, 500).Draw(t, "skew")) * time.Millisecond
			w.act(w.places[r], 100)
		}
		for _, r := range rapid.Permutation(regions).Draw(t, "origins")[:rapid.IntRange(2, 3).Draw(t, "copies")] {
			w.now = w.now.Add(time.Duration(rapid.IntRange(0, 5000).Draw(t, "ms")) * time.Millisecond)
			message := NewHold(options, w.at(w.places[r]))
			message.Fingerprint = 1
			w.hold(w.places[r], message)
		}
		replicate()
		copies := rapid.Permutation(w.held).Draw(t, "order of commits")
		w.places[copies[1].Origin].dead = rapid.Bool().Draw(t, "destroyed")
		for _, r := range regions {
			w.places[r].read()
		}
		for _, p := range copies[:rapid.IntRange(1, len(copies)).Draw(t, "commits")] {
			w.write(w.places[p.Origin], NewRecord(schedule.Commit, p))
		}
		for range 200 {
			w.now = w.now.Add(250 * time.Millisecond)
			for _, r := range regions {
				if isAlive(w.places[r]) {
					w.act(w.places[r], 100)
				}
			}
			replicate()
		}
		published := 0
		for r, p := range w.places {
			published += len(p.shop[r])
			if isAlive(p) && p.machine.Count(r) > 0 {
				t.Fatalf("the copy in %s is still pending", r)
			}
		}
		if published != 1 {
			t.Fatalf("%d copies were published", published)
		}
	})
}
