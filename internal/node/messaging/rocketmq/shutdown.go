package rocketmq

import (
	"context"
	"maps"
	"slices"
	"time"

	"geomq/internal/sys"
)

const (
	// routeLifetime is how long clients may use a route. They refresh it every 30 s, and gossip takes a moment.
	routeLifetime = 33 * time.Second
	// commitGrace is how long a shutdown waits for the commits of messages that clients are processing.
	commitGrace = 5 * time.Second
	// closeTimeout is the time that a shutdown reserves for closing the connections.
	closeTimeout = time.Second
	// refusalPeriod is how long pulls are refused before their connections close. Both clients then pause for 3 s. The Go
	// client would not notice that a pull was lost with its connection, and would wait for 30 s.
	refusalPeriod = 250 * time.Millisecond
	shutdownPoll  = 10 * time.Millisecond
)

// stage is the progress of a shutdown. Each includes the earlier ones.
type stage = int32

const (
	serving   stage = iota
	leaving         // the listener is not announced
	finishing       // pulls get no messages, but commit
	closing         // pulls are refused
)

// Shutdown makes Run return without failing requests, by the deadline of ctx. The node's broker must work until then.
//
// The listener leaves the routes, and keeps serving while clients may have an earlier route and the deadline allows. It
// then stops delivering, waits for the commits of what it has delivered, answers all requests in progress, and returns the
// remaining messages to their groups. Without clients, Shutdown returns at once.
func (s *Server) Shutdown(ctx context.Context) {
	s.stage.Store(leaving)
	s.cfg.Node.Announce("")
	s.updateRoutes()
	moving, cancel := withReserve(ctx, commitGrace+closeTimeout)
	defer cancel()
	sys.Poll(moving, shutdownPoll, s.clientsHaveMoved)

	s.stage.Store(finishing)
	s.wakePulls()
	committing, cancel := withReserve(ctx, closeTimeout)
	defer cancel()
	committing, cancel = context.WithTimeout(committing, commitGrace)
	defer cancel()
	sys.Poll(committing, shutdownPoll, func() bool { return !slices.ContainsFunc(s.activeConns(), (*conn).hasUncommitted) })

	s.stage.Store(closing)
	s.wakePulls()
	if len(s.activeConns()) > 0 {
		sys.Sleep(ctx, refusalPeriod)
	}
	s.Close()
	s.closeConns(ctx)
	s.stop()
	select {
	case <-s.stopped:
	case <-ctx.Done():
	}
}

// withReserve returns a context that ends some time before the deadline of ctx.
func withReserve(ctx context.Context, reserve time.Duration) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, deadline.Add(-reserve))
}

// clientsHaveMoved reports whether no client has an outdated route to this listener, or has nowhere to move.
func (s *Server) clientsHaveMoved() bool {
	serving := s.cfg.Node.States().Of(s.region).StandIn
	next := s.routes.listeners()[serving]
	if !next.announced || next.address == s.Addr() || len(s.activeConns()) == 0 {
		return true
	}
	return time.Since(time.Unix(0, s.routedAt.Load())) > routeLifetime
}

// isRouted reports whether routes name this listener for its region.
func (s *Server) isRouted() bool { return s.routes.listeners()[s.region].address == s.Addr() }

// receivesSends reports whether routes have writable queues at this listener.
func (s *Server) receivesSends() bool {
	return s.isRouted() && !s.cfg.Node.States().Of(s.region).State.Away()
}

// activeConns returns the connections that have used the listener as a broker, and not only as a name server.
func (s *Server) activeConns() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.active))
}

// heldPulls returns a context that ends when waiting pulls must return.
func (s *Server) heldPulls() context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pulls
}

// wakePulls makes the waiting pulls return.
func (s *Server) wakePulls() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancelPulls()
	s.pulls, s.cancelPulls = context.WithCancel(context.Background())
}

// hasUncommitted reports whether the client is processing messages of a group.
func (c *conn) hasUncommitted() bool {
	c.consumer.mu.Lock()
	defer c.consumer.mu.Unlock()
	for _, q := range c.consumer.queues {
		if len(q.entries) > 0 {
			return true
		}
	}
	return false
}

// closeConns answers the requests in progress, and lets the clients close their connections. Closing a socket that has
// unread data would discard one-way sends, and responses that the client has not read yet.
func (s *Server) closeConns(ctx context.Context) {
	conns := s.activeConns()
	for _, c := range conns {
		c.closing.Store(true)
	}
	// The rest of the time is for returning messages.
	ctx, cancel := withReserve(ctx, closeTimeout/4)
	defer cancel()
	sys.Poll(ctx, shutdownPoll, func() bool {
		conns = slices.DeleteFunc(conns, (*conn).closeWriteIfIdle)
		return len(conns) == 0
	})
	ctx, cancel = context.WithTimeout(ctx, closeTimeout/4)
	defer cancel()
	sys.Poll(ctx, shutdownPoll, func() bool { return len(s.activeConns()) == 0 })
}

// closeWriteIfIdle ends the stream of responses once all have been written, and reports whether it has.
func (c *conn) closeWriteIfIdle() bool {
	if c.requests.Load() > 0 {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed && len(c.unsent)+c.writing > 0 {
		return false
	}
	c.halfClosed = true
	_ = c.tcp.CloseWrite() // fails only if the connection has ended
	return true
}
