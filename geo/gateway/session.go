package gateway

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// linger is how long one direction of a connection may continue after the other has ended.
const linger = 5 * time.Second

// session is a client connection and its backend connection.
type session struct {
	gateway *Gateway
	client  *net.TCPConn
	// clientStream is client, or a TLS connection over it.
	clientStream halfCloser
	// ctx is cancelled when the session ends.
	ctx    context.Context
	cancel context.CancelFunc

	// The following three fields are guarded by Gateway.mu. backend is empty until one is chosen, ending is set while the
	// machine wants the client to leave it, and cancelDial aborts a dial in progress.
	backend    string
	ending     bool
	cancelDial context.CancelFunc
	// These are guarded by Gateway.mu too. A census skips the session until keptUntil, and sets counted to its logs otherwise.
	keptUntil time.Time
	counted   *logSet

	// lastTraffic is when data was last forwarded. It is updated only while tracker is nil.
	lastTraffic atomic.Pointer[time.Time]
	balance     trafficBalance // likewise
	// tracker is nil before the client's first line, and if the gateway cannot read the connection.
	tracker atomic.Pointer[tracker]
	// turn has an element while a goroutine may write to the backend. leaving asks upstreamWriter to release it soon.
	turn    chan struct{}
	leaving atomic.Bool
	// next passes the new connection of a move to relayDownstream.
	next chan *backendConn

	mu sync.Mutex
	// upstream is changed with both mu and the turn, so either suffices to read it.
	upstream *backendConn
	cause    Cause // the first cause wins
	closed   bool
}

// newSession returns a session that ends when ctx does.
func newSession(ctx context.Context, g *Gateway, client *net.TCPConn) *session {
	ctx, cancel := context.WithCancel(ctx)
	return &session{
		gateway: g, client: client, clientStream: client, ctx: ctx, cancel: cancel,
		turn: make(chan struct{}, 1), next: make(chan *backendConn, 1),
	}
}

func (s *session) noteTraffic() {
	now := time.Now()
	s.lastTraffic.Store(&now)
}

// current returns the backend connection.
func (s *session) current() *backendConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.upstream
}

// halfCloser is a connection whose writing side can be closed separately.
type halfCloser interface {
	net.Conn
	CloseWrite() error
}

// setCause records cause unless one is already set.
func (s *session) setCause(cause Cause) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cause == "" {
		s.cause = cause
	}
}

// end closes both connections. It is idempotent and safe for concurrent use.
func (s *session) end(cause Cause) {
	s.setCause(cause)
	s.cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.client.Close()
	if s.upstream != nil {
		if cause.urgent() {
			_ = s.upstream.tcp.SetLinger(0) // discard buffered data: it must not reach the backend
		}
		s.upstream.tcp.Close()
	}
}

// attach sets the backend connection. It reports false if the session has already ended.
func (s *session) attach(f *backendConn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.upstream = f
	if s.closed {
		f.tcp.Close()
	}
	return !s.closed
}

// run serves the session until it ends.
func (s *session) run() {
	if err := s.open(s.ctx); err != nil {
		s.end(causeOf(err))
		return
	}
	var group sync.WaitGroup
	first := s.current()
	group.Go(func() { s.relayDownstream(first) })
	s.relayUpstream()
	group.Wait()
	s.end(CauseClient) // the real cause is already set
}

// relayUpstream forwards the client's data until either side ends.
func (s *session) relayUpstream() {
	w := &upstreamWriter{session: s}
	if err := s.forwardFirst(w); err != nil {
		s.end(causeOf(err))
		return
	}
	err := relayAny(w, s.clientStream)
	if w.takeTurn() { // a move may be replacing the backend
		s.finishFlow(err, s.upstream.stream, CauseClient, CauseBackend)
	}
}

// relayDownstream forwards the data of each backend in turn, until either side ends.
func (s *session) relayDownstream(from *backendConn) {
	for {
		err := relayAny(&downstreamWriter{s, from}, from.stream)
		var broken *targetError
		if !from.retired.Load() || errors.As(err, &broken) {
			s.finishFlow(err, s.clientStream, CauseBackend, CauseClient)
			return
		}
		close(from.relayed)
		select {
		case from = <-s.next:
		case <-s.ctx.Done():
			return
		}
	}
}

// finishFlow handles the end of one direction, whose relay to dst has returned err. source and target are the causes to
// record for its two sides. An EOF is propagated, and the other direction may finish.
func (s *session) finishFlow(err error, dst net.Conn, source, target Cause) {
	var broken *targetError
	switch {
	case err == nil:
		s.setCause(source)
		finish(dst)
	case errors.As(err, &broken):
		s.end(target)
	default:
		s.end(source)
	}
}

func relayAny(dst io.Writer, src net.Conn) error {
	if tcp, ok := src.(*net.TCPConn); ok {
		return relay(dst, tcp)
	}
	return relayStream(dst, src)
}

// finish half-closes conn and limits further reads to linger.
func finish(conn net.Conn) {
	h, ok := conn.(halfCloser)
	if !ok || h.CloseWrite() != nil {
		conn.Close()
		return
	}
	_ = conn.SetReadDeadline(time.Now().Add(linger)) // fails only on a closed connection
}

// causeOf maps a handshake error to a Cause.
func causeOf(err error) Cause {
	var broken *targetError
	var timeout net.Error
	switch {
	case errors.Is(err, errNoBackend):
		return CauseNone
	case errors.Is(err, ErrProtocol):
		return CauseHandshake
	case errors.As(err, &broken):
		return CauseBackend
	case errors.As(err, &timeout) && timeout.Timeout():
		return CauseHandshake
	}
	return CauseClient
}
