package lab

import (
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"geomq/internal/sys"
)

// Proxy accepts connections on loopback and forwards them to a target.
type Proxy struct {
	listener net.Listener
	group    sync.WaitGroup
	closed   chan struct{}
	closing  sync.Once

	mu         sync.Mutex // guards the fields below
	target     string
	conditions conditions
	sessions   map[*session]struct{}
	tapes      *[]*Tape // connections recorded since Capture, or nil
	path       *Path    // path of the connections since Open, or nil
}

// conditions are the simulated network conditions.
type conditions struct {
	reset bool
	lose  [2]bool       // by direction
	delay time.Duration // in each direction
	ready bool          // connecting is not delayed
	slice int           // maximum bytes per write; 0 is unlimited
	rate  int           // bytes per second in each direction; 0 is unlimited
}

// Direction is a direction of traffic through a Proxy.
type Direction int

// The directions.
const (
	Upward   Direction = iota // from the client to the target
	Downward                  // from the target to the client
)

// Indexes into session.conns.
const (
	nearEnd = int(Upward)
	farEnd  = int(Downward)
)

// NewProxy starts a proxy for target, a host:port that need not be listening yet.
func NewProxy(target string) (*Proxy, error) {
	var address string
	if err := sys.ReserveAddresses(&address); err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("open a proxy in front of %s: %w", target, err)
	}
	p := &Proxy{listener: l, target: target, closed: make(chan struct{}), sessions: map[*session]struct{}{}}
	p.group.Go(p.accept)
	return p, nil
}

// Addr returns the proxy's host:port.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Retarget forwards new connections to another host:port. Existing connections are not affected.
func (p *Proxy) Retarget(target string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.target = target
}

// Reset resets all existing and new connections until Heal.
func (p *Proxy) Reset() {
	p.change(func(w *conditions) { w.reset = true })
	for _, c := range p.open() {
		c.reset()
	}
}

// HalfOpen resets the client side of every connection, or the target side, and leaves the other side open. New
// connections are not affected.
func (p *Proxy) HalfOpen(towardsTarget bool) {
	end := nearEnd
	if towardsTarget {
		end = farEnd
	}
	for _, c := range p.open() {
		c.forget(end)
	}
}

// Lose drops all bytes in the given directions until Heal.
func (p *Proxy) Lose(directions ...Direction) {
	p.change(func(w *conditions) {
		for _, d := range directions {
			w.lose[d] = true
		}
	})
	for _, c := range p.open() {
		for _, d := range directions {
			c.lost[d].Store(true)
		}
	}
}

// Delay sets the one-way latency in both directions.
func (p *Proxy) Delay(d time.Duration) {
	p.change(func(w *conditions) { w.delay, w.ready = d, false })
}

// Slice splits the stream into writes of at most n bytes. Zero disables it.
func (p *Proxy) Slice(n int) { p.change(func(w *conditions) { w.slice = n }) }

// Rate limits each direction to n bytes per second. Zero disables it.
func (p *Proxy) Rate(n int) { p.change(func(w *conditions) { w.rate = n }) }

// Heal undoes Reset and Lose. Connections that lost bytes stay black-holed.
func (p *Proxy) Heal() {
	p.change(func(w *conditions) { w.reset, w.lose = false, [2]bool{} })
}

func (p *Proxy) change(f func(*conditions)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(&p.conditions)
}

func (p *Proxy) now() conditions {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.conditions
}

func (p *Proxy) open() []*session {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []*session
	for c := range p.sessions {
		all = append(all, c)
	}
	return all
}

func (p *Proxy) accept() {
	for {
		near, err := p.listener.Accept()
		if err != nil {
			return // closed
		}
		path := p.accepted()
		p.group.Go(func() { p.serve(near.(*net.TCPConn), path) })
	}
}

// serve proxies one connection until it ends.
func (p *Proxy) serve(near *net.TCPConn, path *Path) {
	if !p.connects() {
		_ = near.SetLinger(0) // send a RST
		near.Close()
		return
	}
	p.mu.Lock()
	target := p.target
	p.mu.Unlock()
	far, err := net.Dial("tcp", target)
	if err != nil {
		_ = near.SetLinger(0)
		near.Close()
		return
	}
	c := &session{proxy: p, path: path, ended: make(chan struct{})}
	c.conns = [2]*net.TCPConn{near, far.(*net.TCPConn)}
	if !p.add(c) {
		c.reset()
		return
	}
	c.run()
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.sessions, c)
}

// add registers c. It returns false if the proxy was reset or closed meanwhile.
func (p *Proxy) add(c *session) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.closed:
		return false
	default:
	}
	for d, lose := range p.conditions.lose {
		c.lost[d].Store(lose)
	}
	p.sessions[c] = struct{}{}
	if p.tapes != nil {
		c.tape = &Tape{}
		*p.tapes = append(*p.tapes, c.tape)
	}
	return !p.conditions.reset
}

// connects simulates the TCP handshake and reports whether it succeeds. Lost packets are retransmitted after 1, 3 and 7
// seconds, and the target can send after three one-way delays.
func (p *Proxy) connects() bool {
	for again := time.Second; ; again *= 2 {
		w := p.now()
		switch {
		case w.reset:
			return false
		case !slices.Contains(w.lose[:], true):
			return w.delay == 0 || w.ready || p.sleep(3*w.delay)
		case again > 4*time.Second || !p.sleep(again):
			return false
		}
	}
}

// sleep waits for d and reports whether the proxy is still open.
func (p *Proxy) sleep(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-p.closed:
		return false
	}
}

// Close resets all connections and waits for them. It is idempotent.
func (p *Proxy) Close() error {
	p.closing.Do(func() {
		p.mu.Lock()
		close(p.closed)
		p.mu.Unlock()
		p.listener.Close()
		for _, c := range p.open() {
			c.reset()
		}
	})
	p.group.Wait()
	return nil
}
