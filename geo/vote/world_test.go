package vote

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/lease"
)

const (
	theLog   = "ORDERS@us-east"
	theTopic = Target("master/ORDERS@us-east")
	// ahead is how many offsets a master reserves beyond those it has used.
	ahead = 300
)

var terms = lease.Options{Length: time.Second, Drift: 0.05}

// world simulates peers with their disks, clocks and network, deterministically from one seed.
type world struct {
	rand  *rand.Rand
	now   time.Duration // true time, which no peer knows
	queue moments
	count int
	nodes []*node
	cut   map[[2]PeerID]bool // partitioned paths, by sender and receiver
	calm  bool               // no message is lost or slow
	fast  bool               // operations take almost no time
	lives uint64

	newest  geo.Offset            // the highest offset ever assigned
	added   map[string]geo.Offset // the same for logs that masters have added
	decided string                // the decisions that masters have applied, concatenated
	winners map[uint64]PeerID     // keyed by term number
	trace   []string
	failed  string
	served  int // how many terms served
	changed int // configurations adopted
}

type moment struct {
	at    time.Duration
	order int
	do    func()
}

type moments []moment

func (m moments) Len() int { return len(m) }
func (m moments) Less(i, j int) bool {
	return m[i].at < m[j].at || m[i].at == m[j].at && m[i].order < m[j].order
}
func (m moments) Swap(i, j int) { m[i], m[j] = m[j], m[i] }
func (m *moments) Push(x any)   { *m = append(*m, x.(moment)) }
func (m *moments) Pop() any {
	last := (*m)[len(*m)-1]
	*m = (*m)[:len(*m)-1]
	return last
}

// node is a simulated peer. Its disk survives crashes.
type node struct {
	w       *world
	name    PeerID
	initial Voters
	holders []PeerID
	rate    float64
	zero    time.Duration // clock reading at true time 0

	disk  []Record // the control log
	table geo.Epochs
	end   geo.Offset

	// Volatile state.
	machine     *Machine
	incarnation uint64
	asleep      bool
	backlog     []Event
	read        map[PeerID]int // read positions in the other control logs
	until       time.Duration  // the end of the lease
	positions   []Position
	asked       geo.Offset // the last reserved offset
	notes       *notes     // nil unless this process opened the term
	opening     Term
	serves      Term
	lastWrite   time.Duration
}

func newWorld(seed uint64, names []PeerID, voters, holders int) *world {
	w := &world{rand: rand.New(rand.NewPCG(seed, 1)), cut: map[[2]PeerID]bool{}, winners: map[uint64]PeerID{}, added: map[string]geo.Offset{}}
	w.fast = w.rand.IntN(4) == 0
	first := FirstVoters(names[:voters]...)
	keep := slices.Clone(names)
	w.rand.Shuffle(len(keep), func(i, j int) { keep[i], keep[j] = keep[j], keep[i] })
	for _, name := range names {
		n := &node{w: w, name: name, initial: first, holders: sorted(keep[:holders]), table: geo.FirstEpochs()}
		n.rate = 1 + terms.Drift*(2*w.rand.Float64()-1)
		if w.rand.IntN(2) == 0 { // worst-case drift
			n.rate = 1 + terms.Drift*float64(2*w.rand.IntN(2)-1)
		}
		n.zero = w.span(0, 100*time.Hour)
		w.nodes = append(w.nodes, n)
	}
	for _, n := range w.nodes {
		n.start()
		w.after(w.span(0, 50*time.Millisecond), n.tick)
		w.after(w.span(0, 200*time.Millisecond), n.beat)
		w.after(w.span(0, 150*time.Millisecond), n.poll)
		w.after(w.span(0, 20*time.Millisecond), n.work)
	}
	return w
}

func (w *world) span(from, to time.Duration) time.Duration {
	return from + time.Duration(w.rand.Int64N(int64(to-from)+1))
}

// takes returns a random duration for an operation.
func (w *world) takes(upTo time.Duration) time.Duration {
	if w.fast {
		upTo /= 20
	}
	return w.span(0, upTo)
}

func (w *world) after(d time.Duration, do func()) {
	w.count++
	heap.Push(&w.queue, moment{w.now + d, w.count, do})
}

// run advances the time.
func (w *world) run(d time.Duration) {
	end := w.now + d
	for w.failed == "" && len(w.queue) > 0 && w.queue[0].at <= end {
		next := heap.Pop(&w.queue).(moment)
		w.now = next.at
		next.do()
	}
	w.now = end
}

func (w *world) logf(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf("%9v ", w.now.Round(time.Millisecond))+fmt.Sprintf(format, args...))
}

func (w *world) fail(format string, args ...any) {
	if w.failed == "" {
		w.failed = fmt.Sprintf("at %v: ", w.now) + fmt.Sprintf(format, args...)
	}
}

// open reports whether a message gets through.
func (w *world) open(from, to PeerID) bool { return !w.cut[[2]PeerID{from, to}] }

// send delivers a message directly, and may lose, delay or duplicate it.
func (w *world) send(from, to PeerID, event Event) {
	times := 1
	if !w.calm {
		times = []int{0, 1, 1, 1, 1, 1, 2}[w.rand.IntN(7)]
	}
	for range times {
		delay := w.takes(30 * time.Millisecond)
		if !w.calm && w.rand.IntN(20) == 0 {
			delay = w.span(0, 3*time.Second)
		}
		if w.open(from, to) {
			w.after(delay, func() { w.node(to).step(event) })
		}
	}
}

func (w *world) node(name PeerID) *node {
	return w.nodes[slices.IndexFunc(w.nodes, func(n *node) bool { return n.name == name })]
}

// clock returns the node's clock reading.
func (n *node) clock() time.Duration { return n.zero + time.Duration(float64(n.w.now)*n.rate) }

// valid reports whether the lease is held.
func (n *node) valid() bool { return n.machine != nil && n.clock() < n.until }

func (n *node) start() {
	w := n.w
	w.lives++
	n.incarnation, n.read, n.until, n.asleep, n.backlog, n.notes = w.lives, map[PeerID]int{}, 0, false, nil, nil
	cfg := Config{
		Self: n.name, Target: theTopic, Voters: n.initial, Logs: []string{theLog}, Holders: n.holders, Lease: terms,
		Started: n.clock(), Incarnation: n.incarnation, PeerTimeout: 600 * time.Millisecond, ElectionTimeout: 800 * time.Millisecond, Margin: 20_000,
	}
	machine, err := New(cfg, n.kept())
	if err != nil {
		w.fail("%s: %v", n.name, err)
	}
	n.machine = machine
}

// kept returns the partly compacted control log.
func (n *node) kept() (records []Record) {
	for i, r := range n.disk {
		if !n.replaced(i) || n.w.rand.IntN(2) == 0 {
			records = append(records, r)
		}
	}
	return records
}

func (n *node) replaced(i int) bool {
	return slices.ContainsFunc(n.disk[i+1:], func(r Record) bool { return r.Kind == n.disk[i].Kind })
}

// crash ends the process, losing its volatile state.
func (n *node) crash() {
	n.w.logf("%s crashes", n.name)
	n.machine, n.until, n.incarnation = nil, 0, 0
}

// sleep pauses the process while its clock keeps running.
func (n *node) sleep(d time.Duration) {
	incarnation := n.incarnation
	n.asleep = true
	n.w.logf("%s sleeps for %v", n.name, d)
	n.w.after(d, func() {
		if n.incarnation != incarnation {
			return
		}
		n.asleep = false
		n.w.logf("%s wakes", n.name)
		n.produce() // before it handles any event
		for _, e := range n.backlog {
			n.step(e)
		}
		n.backlog = nil
	})
}

func (n *node) tick() {
	n.step(Tick{})
	n.w.after(10*time.Millisecond+n.w.takes(80*time.Millisecond), n.tick)
}

func (n *node) beat() {
	if n.machine != nil && !n.asleep {
		for _, to := range n.w.nodes {
			if to != n {
				n.w.send(n.name, to.name, Heartbeat{From: n.name})
			}
		}
	}
	n.w.after(200*time.Millisecond, n.beat)
}

// poll reads new records from the other control logs.
func (n *node) poll() {
	for _, from := range n.w.nodes {
		if from == n || n.machine == nil || n.asleep || !n.w.open(from.name, n.name) {
			continue
		}
		at := n.read[from.name]
		if at > 0 && n.w.rand.IntN(10) == 0 {
			at = n.w.rand.IntN(at) // a reader that restarts
		}
		to := len(from.disk)
		if !n.w.calm && n.w.rand.IntN(3) == 0 && to > at {
			to = at + n.w.rand.IntN(to-at+1)
		}
		for i := at; i < to; i++ {
			if !from.replaced(i) || n.w.rand.IntN(2) == 0 {
				n.step(Read{From: from.name, Record: from.disk[i]})
			}
		}
		n.read[from.name] = max(n.read[from.name], to)
	}
	n.w.after(10*time.Millisecond+n.w.takes(200*time.Millisecond), n.poll)
}

// wire encodes and decodes a record.
func wire(r Record) Record {
	b, err := r.Encode()
	if err != nil {
		panic(err)
	}
	r, err = Decode(b)
	if err != nil {
		panic(err)
	}
	return r
}

func (n *node) step(e Event) {
	switch {
	case n.machine == nil || n.w.failed != "":
	case n.asleep:
		if len(n.backlog) < 500 {
			n.backlog = append(n.backlog, e)
		}
	default:
		for _, a := range n.machine.Step(n.clock(), e) {
			n.execute(a)
		}
	}
}
