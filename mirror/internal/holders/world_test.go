package holders

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"geomq/geo"
)

// fataler is a testing.T or a rapid.T.
type fataler interface {
	Helper()
	Fatalf(format string, args ...any)
}

// step is the resolution of the simulated clock.
const step = 10 * time.Millisecond

const sessionTimeout = 3 * time.Second

// simRegion is the actual state of a region.
type simRegion struct {
	name        geo.Region
	up          bool // reachable; otherwise everything sent to it is dropped
	ready       bool
	stalled     bool // its sessions stay open but deliver nothing
	first, last geo.Offset
	epochs      geo.Epochs
	trip        time.Duration
	refuses     Class         // the class of a refusal; Left for none
	rate        int           // new entries per step
	bandwidth   geo.Offset    // entries per step that a session carries; 0 means 5,000
	handshake   time.Duration // time to open a session; 0 means two round trips
}

// world simulates a link's environment in fake time. It executes the Chooser's decisions and feeds it events.
type world struct {
	t       fataler
	c       *Chooser
	cfg     Config
	now     time.Duration
	regions []*simRegion
	applied geo.Offset
	epochs  geo.Epochs

	session *session
	queried map[geo.Region]bool
	queue   []delivery
	asks    int
	pulls   int
	log     []string
	next    time.Duration // time of the next Tick
	check   func()
}

type session struct {
	with      *simRegion
	began     time.Duration
	streaming bool
	leaving   bool
	lastSeen  time.Duration
	head      geo.Offset
	arrived   uint64
	since     time.Duration // when streaming started
}

type delivery struct {
	at time.Duration
	ev Event
}

func newWorld(t fataler, names ...geo.Region) *world {
	w := &world{t: t, queried: map[geo.Region]bool{}, applied: 1000, epochs: geo.FirstEpochs()}
	for i, name := range names {
		w.regions = append(w.regions, &simRegion{name: name, up: true, ready: true, first: 1, last: 1000, epochs: geo.FirstEpochs(), trip: time.Duration(20+10*i) * time.Millisecond})
	}
	w.cfg = Config{Holders: names, IdleTimeout: sessionTimeout}
	return w
}

func (w *world) at(name geo.Region) *simRegion {
	return w.regions[slices.IndexFunc(w.regions, func(p *simRegion) bool { return p.name == name })]
}

func (w *world) start() *world {
	w.c = New(w.cfg)
	w.step(Tick{})
	return w
}

func (w *world) note(format string, args ...any) {
	w.log = append(w.log, fmt.Sprintf("%8s ", w.now)+fmt.Sprintf(format, args...))
}

func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	for _, line := range w.log[max(0, len(w.log)-60):] {
		fmt.Println(line)
	}
	w.t.Fatalf("at %s: %s", w.now, fmt.Sprintf(format, args...))
}

// step passes the session's progress and then ev to the Chooser, as a link does.
func (w *world) step(ev Event) {
	if w.session != nil {
		s := w.session
		origin := w.regions[0]
		lagging := origin.last > w.applied+geo.Offset(250*origin.rate) // by 2.5 s
		w.do(w.c.Step(w.now, Progress{Lagging: lagging, Streaming: s.streaming, Applied: w.applied, Head: s.head, Arrived: s.arrived, LastSeen: s.lastSeen}))
	}
	if _, ok := ev.(Ended); ok {
		w.note("%s ended %+v", w.session.with.name, ev)
		w.session = nil
	}
	w.do(w.c.Step(w.now, ev))
	w.next = w.c.Next(w.now)
}

func (w *world) do(d Decision) {
	for _, to := range d.Query {
		if w.queried[to] {
			w.fail("%s is asked again before it has answered", to)
		}
		w.asks++
		w.queried[to] = true
		w.answer(w.at(to))
	}
	if d.Leave != "" {
		if w.session == nil || w.session.leaving {
			w.fail("there is nothing to leave because %s", d.Leave)
		}
		w.note("leave %s: %s", w.session.with.name, d.Leave)
		w.session.leaving = true
		w.later(2*step, Ended{Class: Left})
	}
	if d.Pull != "" {
		if w.session != nil {
			w.fail("%s is pulled from while a session is open", d.Pull)
		}
		w.note("pull from %s", d.Pull)
		w.pulls++
		w.session = &session{with: w.at(d.Pull), began: w.now}
		w.later(step, ReplicaState{Exists: true, Last: w.applied, Epochs: w.epochs})
	}
}

func (w *world) later(after time.Duration, ev Event) {
	w.queue = append(w.queue, delivery{w.now + after, ev})
}

func (w *world) answer(p *simRegion) {
	if !p.up || p.trip > 800*time.Millisecond {
		w.later(800*time.Millisecond, Unreachable{p.name})
		return
	}
	w.later(p.trip, Reply{Holder: p.name, Ready: p.ready, First: p.first, Last: p.last, Epochs: p.epochs, RoundTrip: p.trip})
}

// run advances the simulation by d.
func (w *world) run(d time.Duration) *world {
	for end := w.now + d; w.now < end; {
		w.now += step
		for _, p := range w.regions {
			p.last += geo.Offset(p.rate)
		}
		w.deliver()
		if w.session != nil {
			w.work()
		}
		if w.now >= w.next {
			w.step(Tick{})
		}
		if w.check != nil {
			w.check()
		}
	}
	return w
}

func (w *world) deliver() {
	var due []delivery
	for i := 0; i < len(w.queue); {
		if w.queue[i].at <= w.now {
			due = append(due, w.queue[i])
			w.queue = slices.Delete(w.queue, i, i+1)
			continue
		}
		i++
	}
	for _, d := range due {
		switch ev := d.ev.(type) {
		case Reply:
			w.queried[ev.Holder] = false
		case Unreachable:
			w.queried[ev.Holder] = false
		case Ended:
			if w.session == nil {
				continue
			}
		}
		w.step(d.ev)
	}
}

// work advances the current session by one step.
func (w *world) work() {
	s, p := w.session, w.session.with
	if s.leaving {
		return
	}
	switch quiet := w.now - max(s.lastSeen, s.began); {
	case p.up && !s.streaming && w.now-s.began >= p.opening():
		w.open()
	case !s.streaming && w.now-s.began >= 800*time.Millisecond:
		w.over(Failed, "silent")
	case quiet >= sessionTimeout+time.Second: // it checks once per heartbeat
		w.over(Failed, "silent")
	case p.up && s.streaming:
		w.stream()
	}
}

func (r *simRegion) opening() time.Duration { return max(r.handshake, 2*r.trip) }

// open simulates the source's reply to a Hello.
func (w *world) open() {
	s, p := w.session, w.session.with
	s.lastSeen = w.now
	switch {
	case p.refuses != Left:
		w.over(p.refuses, "refused")
	case !p.ready:
		w.over(Failed, "no_log")
	case !p.epochs.Extends(w.epochs), p.last < w.applied:
		w.over(Contradicts, "ahead or epochs")
	case !p.epochs.Skipped().Covers(geo.Range{First: w.applied + 1, Last: p.first - 1}):
		w.over(Missing, "trimmed")
	default:
		s.streaming, s.since, s.head = true, w.now, p.last
		w.note("streaming from %s, %d to %d", p.name, w.applied, p.last)
	}
}

func (w *world) over(class Class, cause string) {
	pause := 50 * time.Millisecond
	w.step(Ended{Class: class, Cause: cause, Pause: pause})
}

func (w *world) stream() {
	s, p := w.session, w.session.with
	if w.now%time.Second == 0 || !p.stalled && p.last > w.applied {
		s.lastSeen, s.head = w.now, p.last
	}
	if !p.stalled && p.last > w.applied {
		w.applied = min(p.last, w.applied+cmp.Or(p.bandwidth, 5000))
		s.arrived++
	}
}

// cut partitions regions without closing their connections.
func (w *world) cut(names ...geo.Region) *world {
	for _, name := range names {
		w.note("%s is cut off", name)
		w.at(name).up = false
	}
	return w
}

// kill is like cut, but connections fail immediately.
func (w *world) kill(name geo.Region) *world {
	w.cut(name)
	if w.session != nil && w.session.with.name == name && !w.session.leaving {
		w.over(Failed, "lost")
	}
	return w
}

func (w *world) heal(names ...geo.Region) *world {
	for _, name := range names {
		w.note("%s is healthy", name)
		w.at(name).up = true
	}
	return w
}

// from returns the holder that is streaming, or "".
func (w *world) from() geo.Region {
	if w.session == nil || !w.session.streaming || w.session.leaving {
		return ""
	}
	return w.session.with.name
}

// within waits until the link streams from name.
func (w *world) within(limit time.Duration, name geo.Region) *world {
	w.t.Helper()
	for end := w.now + limit; w.from() != name; w.run(step) {
		if w.now >= end {
			w.fail("after %s the link streams from %q, not from %s", limit, w.from(), name)
		}
	}
	return w
}

// stays checks that the link keeps streaming from name.
func (w *world) stays(d time.Duration, name geo.Region) *world {
	w.t.Helper()
	for end := w.now + d; w.now < end; w.run(step) {
		if w.from() != name {
			w.fail("the link streams from %q, not from %s", w.from(), name)
		}
	}
	return w
}

func three(t *testing.T) *world { return newWorld(t, "us", "eu", "ap") }
