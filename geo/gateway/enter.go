package gateway

import (
	"context"
	"errors"
	"slices"
	"time"
)

// retryDelay is how long a waiting client waits between attempts if no backend changes state. The failure may have been
// transient.
const tryAgain = 250 * time.Millisecond

// connectBackend connects p to a backend, waiting up to Config.Patience for one to become available.
func (g *Gateway) enter(ctx context.Context, p *passage) (*far, error) {
	ctx, cancel := context.WithTimeout(ctx, g.cfg.Patience+g.cfg.DialTimeout)
	defer cancel()
	patience := time.NewTimer(g.cfg.Patience)
	defer patience.Stop()
	for {
		news := g.awaitNews()
		f, err := g.tryAll(ctx, p)
		if f != nil || errors.Is(err, errEnded) {
			return f, err
		}
		select {
		case <-news:
		case <-time.After(tryAgain):
		case <-patience.C:
			return nil, errNoBackend
		case <-ctx.Done():
			return nil, errNoBackend
		}
	}
}

// stateChanged returns a channel that is closed when a backend changes state.
func (g *Gateway) awaitNews() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.news
}

// tryAll tries every backend once, the best first.
func (g *Gateway) tryAll(ctx context.Context, p *passage) (*far, error) {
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
		if err == nil && g.settled(p) {
			g.keepAlive(f.tcp)
			return f, nil
		}
		if f != nil {
			f.tcp.Close()
		}
		g.release(p, b, err)
		if p.over() {
			return nil, errEnded
		}
		tried = append(tried, b.Name)
	}
	return nil, errNoBackend
}

// reserve chooses a backend that has not been tried. The connection is counted immediately, so that a burst of clients
// is balanced.
func (g *Gateway) reserve(p *passage, tried []string, giveUp context.CancelFunc) (Backend, bool) {
	g.mu.Lock()
	for _, b := range g.machine.Choose() {
		if slices.Contains(tried, b.Name) {
			continue
		}
		p.backend, p.region, p.giveUp = b.Name, b.Region, giveUp
		after := g.take(Opened{Backend: b.Name})
		g.mu.Unlock()
		after()
		return b, true
	}
	g.mu.Unlock()
	return Backend{}, false
}

// established completes a connection attempt. It reports false if the machine has already asked to close the
// connection.
func (g *Gateway) settled(p *passage) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p.ending {
		return false
	}
	p.giveUp = nil
	g.count(p.backend).opened++
	return true
}

// release undoes reserve after an attempt that failed with err.
func (g *Gateway) release(p *passage, b Backend, err error) {
	g.mu.Lock()
	called := p.ending || p.over()
	p.backend, p.ending, p.giveUp = "", false, nil
	after := g.take(Closed{Backend: b.Name})
	if err != nil && !called {
		g.count(b.Name).failed++
		later := g.take(failure(b, err))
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
func (p *passage) over() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.closed
}

// register adds a session, and reports false if the connection limit is reached.
func (g *Gateway) enrol(p *passage) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.passages) >= g.cfg.MaxConnections {
		g.closed[CauseLimit]++
		if !g.full {
			g.cfg.Log.Warn("connection limit reached, rejecting clients: raise max_connections or add a gateway",
				"listen", g.Addr(), "connections", len(g.passages))
		}
		g.full = true
		return false
	}
	g.full = g.full && len(g.passages) >= g.cfg.MaxConnections*9/10
	g.passages[p] = struct{}{}
	return true
}

// unregister removes a finished session and counts its cause.
func (g *Gateway) strike(p *passage) {
	g.mu.Lock()
	delete(g.passages, p)
	p.mu.Lock()
	cause := p.cause
	p.mu.Unlock()
	after := func() {}
	if p.backend == "" {
		g.closed[cause]++
	} else {
		g.count(p.backend).closed[cause]++
		after = g.take(Closed{Backend: p.backend})
	}
	g.mu.Unlock()
	after()
}
