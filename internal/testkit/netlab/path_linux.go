package netlab

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// Mbit is one Mbit/s in bytes per second.
const Mbit = 1e6 / 8

// Path describes the network between two sites. The zero value delivers every packet at once.
type Path struct {
	RoundTrip time.Duration
	// Rate is the bytes of IP packets per second in each direction, or zero for no limit.
	Rate float64
	// Queue is how long a packet may wait for the rate before it is dropped. Zero means one round trip.
	Queue time.Duration
	// Loss is the fraction of packets that are dropped at random, in each direction. 1 cuts the path.
	Loss float64
	// MTU, if not zero, is the size above which packets are dropped without an ICMP message.
	MTU int
}

// wire is one direction of a Path.
type wire struct {
	deliveries chan delivery

	mu        sync.Mutex // guards the fields below
	path      Path
	random    *rand.Rand
	busyUntil time.Time // when the last accepted packet has left the queue
	carried   uint64
}

type delivery struct {
	at      time.Time
	deliver func()
}

func newWire(seed, id uint64) *wire {
	return &wire{deliveries: make(chan delivery, 1<<14), random: rand.New(rand.NewPCG(seed, id))}
}

func (w *wire) set(p Path) {
	if p.Queue == 0 {
		p.Queue = p.RoundTrip
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.path = p
}

// transmit schedules deliver for the arrival of a packet, unless the packet is dropped.
func (w *wire) transmit(size int, deliver func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	wait := max(w.busyUntil.Sub(now), 0)
	tooLarge := w.path.MTU > 0 && size > w.path.MTU
	if tooLarge || wait > w.path.Queue || w.random.Float64() < w.path.Loss {
		return
	}
	if w.path.Rate > 0 {
		wait += time.Duration(float64(size) / w.path.Rate * float64(time.Second))
	}
	select {
	case w.deliveries <- delivery{now.Add(wait + w.path.RoundTrip/2), deliver}:
		w.busyUntil = now.Add(wait)
		w.carried += uint64(size)
	default:
	}
}

// run delivers packets in order until ctx is cancelled.
func (w *wire) run(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case d := <-w.deliveries:
			time.Sleep(time.Until(d.at))
			d.deliver()
		case <-ctx.Done():
		}
	}
}
