package states

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"geomq/geo"
)

// beat is one simulation step. Reports and ticks occur every few beats.
const beat = 50 * time.Millisecond

// world is a deployment with simulated time. Elections are ideal: a candidate that reaches a majority wins the next
// term after a short delay.
type world struct {
	rand    *rand.Rand
	now     time.Duration
	cfg     Config
	peers   []*peer
	cut     map[[2]geo.Region]bool
	flaps   map[geo.Region]time.Duration // reachable only briefly once per period
	term    uint64
	coming  []event
	trace   []string
	failed  string
	ordered map[geo.Region]bool // drained by an operator
	// decisions counts the decisions per region.
	decisions map[geo.Region]int
}

type event struct {
	at time.Duration
	do func()
}

type peer struct {
	w        *world
	name     geo.Region
	machine  *Machine      // nil while it is down
	skew     time.Duration // clock offset
	asleep   bool
	fault    string // reported by the peer
	minority string // reported by a second node of its region
	life     int
	log      map[string]Decision // its control log, compacted by key
	claims   map[geo.Region]bool
}

func newWorld(seed uint64, cfg Config) *world {
	w := &world{rand: rand.New(rand.NewPCG(seed, 1)), cfg: cfg, cut: map[[2]geo.Region]bool{}, flaps: map[geo.Region]time.Duration{}, decisions: map[geo.Region]int{}}
	for i, name := range cfg.voters() {
		w.peers = append(w.peers, &peer{w: w, name: name, skew: time.Duration(i) * time.Hour, log: map[string]Decision{}})
	}
	return w
}

func (w *world) logf(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf("%8s ", w.now)+fmt.Sprintf(format, args...))
}

func (w *world) fail(format string, args ...any) {
	w.logf("FAILED: "+format, args...)
	if w.failed == "" {
		w.failed = fmt.Sprintf(format, args...)
	}
}

func (w *world) peer(name geo.Region) *peer {
	return w.peers[slices.IndexFunc(w.peers, func(p *peer) bool { return p.name == name })]
}

func (w *world) after(d time.Duration, do func()) { w.coming = append(w.coming, event{w.now + d, do}) }

// reaches reports whether two running voters can communicate.
func (w *world) reaches(a, b geo.Region) bool {
	for _, name := range []geo.Region{a, b} {
		p := w.peer(name)
		if p.machine == nil || p.asleep {
			return false
		}
		if period := w.flaps[name]; period > 0 && w.now%period >= 2*beat {
			return false
		}
	}
	return a == b || !w.cut[pair(a, b)]
}

func pair(a, b geo.Region) [2]geo.Region {
	if a > b {
		a, b = b, a
	}
	return [2]geo.Region{a, b}
}

func (w *world) run(d time.Duration) {
	for end := w.now + d; w.now < end; {
		w.now += beat
		due := w.coming
		w.coming = nil
		for _, e := range due {
			if e.at <= w.now {
				e.do()
				continue
			}
			w.coming = append(w.coming, e)
		}
		for i, p := range w.peers {
			if p.machine == nil || p.asleep {
				continue
			}
			if (int(w.now/beat)+i)%5 == 0 {
				p.step(Tick{Own: Own{Serves: true, Fault: p.fault, Ordered: w.ordered[p.name]}})
			}
			p.broadcast(i)
		}
	}
}

// broadcast sends the voter's report and replicates its control logs.
func (p *peer) broadcast(i int) {
	period := p.w.flaps[p.name]
	if (int(p.w.now/beat)+2*i)%10 != 0 && (period == 0 || p.w.now%period >= 2*beat) {
		return
	}
	healthReport := p.machine.HealthReport()
	for _, to := range p.w.peers {
		if to == p || !p.w.reaches(p.name, to.name) {
			continue
		}
		p.w.after(p.w.span(0, 150*time.Millisecond), func() {
			if to.machine != nil && !to.asleep {
				to.step(Reported{From: p.name, Sight: healthReport})
				if p.minority != "" {
					to.step(Reported{From: p.name, Sight: HealthReport{Fault: p.minority, Silent: p.w.cfg.voters()}})
				}
				to.read(p)
			}
		})
	}
}

func (p *peer) read(from *peer) {
	for _, key := range slices.Sorted(maps.Keys(from.log)) {
		s := from.log[key]
		if old, ok := p.log[key]; !ok || s.After(old) {
			p.log[key] = s
			p.step(Decided{s})
		}
	}
}

func (w *world) span(from, to time.Duration) time.Duration {
	return from + time.Duration(w.rand.Int64N(int64(to-from)))
}

func (p *peer) start() {
	p.machine, p.asleep, p.claims = New(p.w.cfg.of(p.name), p.w.now+p.skew), false, map[geo.Region]bool{}
	p.life++
	for _, s := range p.log {
		p.step(Decided{s})
	}
}

// decisionFor returns the voter's view of a region.
func (p *peer) decisionFor(region geo.Region) Decision { return p.machine.Table().Of(region) }

func (c Config) of(self geo.Region) Config {
	c.Self = self
	return c
}

func (p *peer) crash() { p.machine = nil }

func (p *peer) step(e Event) {
	actions := p.machine.Step(p.w.now+p.skew, e)
	for _, a := range actions {
		switch a := a.(type) {
		case Claim:
			p.w.logf("%s claims %s", p.name, a.Region)
			p.claims[a.Region] = true
			p.elect(a)
		case Withdraw:
			delete(p.claims, a.Region)
		case Join:
			p.decide(a.Standing)
		}
	}
}

// elect lets the claim win once the voter reaches a majority.
func (p *peer) elect(c Claim) {
	life := p.life
	p.w.after(p.w.span(100*time.Millisecond, 600*time.Millisecond), func() {
		if p.life != life || p.machine == nil || !p.claims[c.Region] {
			return
		}
		n := 0
		for _, v := range p.w.peers {
			if p.w.reaches(p.name, v.name) {
				n++
			}
		}
		if p.asleep || n <= len(p.w.peers)/2 && !c.Alone {
			p.elect(c)
			return
		}
		delete(p.claims, c.Region)
		p.w.term++
		if s, err := p.machine.Win(c.Region, p.w.term); err == nil {
			p.w.logf("%s decides %d: %s", p.name, p.w.term, s)
			p.decide(s)
		}
		p.step(Ended{c.Region})
	})
}

func (p *peer) decide(s Decision) {
	key := fmt.Sprint(p.name, s.Region, s.Term > 0)
	p.log[key] = s
	p.w.decisions[s.Region]++
	p.step(Decided{s})
}
