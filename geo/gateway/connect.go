package gateway

import (
	"context"
	"errors"
	"slices"
	"time"
)

// retryDelay is how long a waiting client waits between attempts if no backend changes state. The failure may have been
// transient.
const retryDelay = 250 * time.Millisecond

// moveRetryDelay is the pause after an attempt to move a session that has then stayed.
const moveRetryDelay = 2 * time.Second

// connectBackend connects p to a backend, waiting up to Config.Patience for one to become available.
func (g *Gateway) connectBackend(ctx context.Context, p *session) (*backendConn, error) {
	ctx, cancel := context.WithTimeout(ctx, g.cfg.Patience+g.cfg.DialTimeout)
	defer cancel()
	timeout := time.NewTimer(g.cfg.Patience)
	defer timeout.Stop()
	for {
		changed := g.changed.Receive()
		f, err := g.tryAll(ctx, p)
		if f != nil || errors.Is(err, errEnded) {
			return f, err
		}
		select {
		case <-changed:
		case <-time.After(retryDelay):
		case <-timeout.C:
			return nil, errNoBackend
		case <-ctx.Done():
			return nil, errNoBackend
		}
	}
}

// tryAll tries every backend once, the best first.
func (g *Gateway) tryAll(ctx context.Context, p *session) (*backendConn, error) {
	var tried []string
	for ctx.Err() == nil {
		dialing, cancel := context.WithCancel(ctx)
		b, ok := g.reserve(p, tried, cancel)
		if !ok {
			cancel()
			return nil, errNoBackend
		}
		f, err := g.dialer.dial(dialing, b)
		cancel()
		if err == nil && g.established(p) {
			g.keepAlive(f.tcp)
			return f, nil
		}
		if f != nil {
			f.tcp.Close()
		}
		g.release(p, b, err)
		if p.isClosed() {
			return nil, errEnded
		}
		tried = append(tried, b.Name)
	}
	return nil, errNoBackend
}

// reserve chooses a backend that has not been tried. The connection is counted immediately, so that a burst of clients
// is balanced.
func (g *Gateway) reserve(p *session, tried []string, cancelDial context.CancelFunc) (Backend, bool) {
	g.mu.Lock()
	for _, b := range g.machine.Choose() {
		if slices.Contains(tried, b.Name) {
			continue
		}
		p.backend, p.cancelDial = b.Name, cancelDial
		after := g.stepLocked(Opened{Backend: b.Name})
		g.mu.Unlock()
		after()
		return b, true
	}
	g.mu.Unlock()
	return Backend{}, false
}

// reserveNext chooses a backend that has not been tried for a client that is being moved, and counts the connection.
func (g *Gateway) reserveNext(p *session, tried []string) (Backend, bool) {
	g.mu.Lock()
	var targets []*health
	if from := g.backendOf(p); from != nil {
		targets = g.machine.targets(from, p.logs())
	}
	for _, h := range targets {
		b := h.Backend
		if slices.Contains(tried, b.Name) {
			continue
		}
		after := g.stepLocked(Opened{Backend: b.Name})
		g.mu.Unlock()
		after()
		return b, true
	}
	g.mu.Unlock()
	return Backend{}, false
}

// keep ends the attempt to move a session, unless a reconnect would get it to a better backend. It reports whether the
// session stays.
func (g *Gateway) keep(p *session) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	from := g.backendOf(p)
	if from == nil || p.isClosed() || g.machine.mayReconnect(from, p.logs()) {
		return false
	}
	from.ending = max(from.ending-1, 0)
	from.allowance++ // otherwise such sessions could use up the rate of those that can move
	p.ending = false
	p.keptUntil = time.Now().Add(moveRetryDelay)
	return true
}

// backendOf returns a session's backend, or nil if the session has finished. The caller must hold g.mu.
func (g *Gateway) backendOf(p *session) *health {
	if _, registered := g.sessions[p]; !registered {
		return nil
	}
	return g.machine.backend(p.backend)
}

// moved records that a session has left its backend for the one that reserveNext has chosen.
func (g *Gateway) moved(p *session, to Backend, cause Cause) {
	// The machine may have asked to close the reserved connection while no session had it. It decides again when that
	// connection is replaced with the session's.
	g.step(Closed{Backend: to.Name})
	g.mu.Lock()
	if _, registered := g.sessions[p]; !registered { // the client has disconnected meanwhile
		g.mu.Unlock()
		return
	}
	from := p.backend
	p.backend = to.Name
	p.ending = false
	g.count(from).closed[cause]++
	g.count(to.Name).opened++
	afterClose := g.stepLocked(Closed{Backend: from})
	afterOpen := g.stepLocked(Opened{Backend: to.Name})
	g.mu.Unlock()
	afterClose()
	afterOpen()
}

// established completes a connection attempt. It reports false if the machine has already asked to close the
// connection.
func (g *Gateway) established(p *session) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p.ending {
		return false
	}
	p.cancelDial = nil
	g.count(p.backend).opened++
	return true
}

// release undoes reserve after an attempt that failed with err.
func (g *Gateway) release(p *session, b Backend, err error) {
	g.mu.Lock()
	cancelled := p.ending || p.isClosed()
	p.backend = ""
	p.ending = false
	p.cancelDial = nil
	after := g.stepLocked(Closed{Backend: b.Name})
	if err != nil && !cancelled {
		g.count(b.Name).failed++
		later := g.stepLocked(failure(b, err))
		first := after
		after = func() { first(); later() }
	}
	g.mu.Unlock()
	after()
}

func failure(b Backend, err error) Event {
	if refused(err) {
		return Refused{Backend: b.Name, Why: "connection refused at " + b.NATS}
	}
	return Missed{Backend: b.Name, Why: err.Error()}
}

// isClosed reports whether the session has ended.
func (s *session) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// register adds a session, and reports false if the connection limit is reached.
func (g *Gateway) register(p *session) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.sessions) >= g.cfg.MaxConnections {
		g.closed[CauseLimit]++
		if !g.full {
			g.cfg.Log.Warn("connection limit reached, rejecting clients: raise max_connections or add a gateway",
				"listen", g.Addr(), "connections", len(g.sessions))
		}
		g.full = true
		return false
	}
	g.full = g.full && len(g.sessions) >= g.cfg.MaxConnections*9/10
	g.sessions[p] = struct{}{}
	return true
}

// unregister removes a finished session and counts its cause.
func (g *Gateway) unregister(p *session) {
	g.mu.Lock()
	delete(g.sessions, p)
	p.mu.Lock()
	cause := p.cause
	p.mu.Unlock()
	after := func() {}
	if p.backend == "" {
		g.closed[cause]++
	} else {
		g.count(p.backend).closed[cause]++
		after = g.stepLocked(Closed{Backend: p.backend})
	}
	g.mu.Unlock()
	after()
}
