package lab

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// maxInFlight limits buffered reads per direction. Beyond it the sender blocks, as with a full TCP window.
const maxInFlight = 1024

// session is one proxied connection: a pair of TCP connections.
type session struct {
	proxy *Proxy
	path  *Path // counts bytes, or nil
	// conns are the client and target connections. Direction d reads from conns[d].
	conns [2]*net.TCPConn
	// lost is set for a direction that has dropped bytes. Nothing later can arrive, including EOF.
	lost  [2]atomic.Bool
	ended chan struct{}
	once  sync.Once
	// tape records the traffic, or is nil.
	tape *Tape
}

// chunk is the data of one read and its delivery time.
type chunk struct {
	buffer *buffer
	size   int
	due    time.Time
}

type buffer [64 << 10]byte

// buffers are pooled, because the proxy shares CPU with the benchmark.
var buffers = sync.Pool{New: func() any { return new(buffer) }}

// run proxies until both directions have ended, then closes.
func (s *session) run() {
	var both sync.WaitGroup
	for _, d := range []Direction{Upward, Downward} {
		queue := make(chan chunk, maxInFlight)
		both.Go(func() { s.receive(d, queue) })
		both.Go(func() { s.deliver(d, queue) })
	}
	both.Wait()
	s.end()
}

// reset closes both connections with a RST.
func (s *session) reset() {
	for _, conn := range s.conns {
		_ = conn.SetLinger(0) // fails only if already closed
	}
	s.end()
}

// forget resets one connection and leaves the other half-open.
func (s *session) forget(end int) {
	s.lost[Upward].Store(true)
	s.lost[Downward].Store(true)
	_ = s.conns[end].SetLinger(0) // fails only if already closed
	s.conns[end].Close()
}

func (s *session) end() {
	s.once.Do(func() {
		close(s.ended)
		for _, conn := range s.conns {
			conn.Close()
		}
	})
}

// receive reads from one side and queues the data.
func (s *session) receive(d Direction, queue chan<- chunk) {
	defer close(queue)
	for {
		b := buffers.Get().(*buffer)
		n, err := s.conns[d].Read(b[:])
		s.tape.keep(d, b[:n])
		s.path.count(n)
		w := s.proxy.now()
		if w.lose[d] {
			s.lost[d].Store(true)
		}
		if n > 0 && !s.lost[d].Load() {
			select {
			case queue <- chunk{b, n, time.Now().Add(w.delay)}:
			case <-s.ended:
				return
			}
		}
		if err != nil {
			if !errors.Is(err, io.EOF) && !s.lost[d].Load() {
				s.reset() // propagate the sender's reset
			}
			return
		}
	}
}

// deliver writes queued data to the other side when it is due, and then EOF.
func (s *session) deliver(d Direction, queue <-chan chunk) {
	to := s.conns[1-d]
	for next := range queue {
		if !s.wait(time.Until(next.due)) {
			continue // the session has ended; receive closes the queue
		}
		if s.lost[d].Load() {
			continue
		}
		if err := s.write(to, next.buffer[:next.size]); err != nil {
			s.stop(d)
		}
		buffers.Put(next.buffer)
	}
	if !s.lost[d].Load() {
		_ = to.CloseWrite() // fails only if already closed
	}
}

// stop resets the session after the receiver is gone, unless the reverse direction is dropping packets.
func (s *session) stop(d Direction) {
	if s.lost[1-d].Load() {
		s.lost[d].Store(true)
		return
	}
	s.reset()
}

// write writes data with the current slice size and rate limit.
func (s *session) write(to *net.TCPConn, data []byte) error {
	for len(data) > 0 {
		w := s.proxy.now()
		n := len(data)
		if w.slice > 0 {
			n = min(n, w.slice)
		}
		if w.rate > 0 {
			n = min(n, max(w.rate/50, 1))
			if !s.wait(time.Duration(n) * time.Second / time.Duration(w.rate)) {
				return net.ErrClosed
			}
		}
		if _, err := to.Write(data[:n]); err != nil {
			return err
		}
		data = data[n:]
	}
	return nil
}

// wait sleeps for d and reports whether the session is still open.
func (s *session) wait(d time.Duration) bool {
	if d <= 0 {
		return true
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-s.ended:
		return false
	}
}
