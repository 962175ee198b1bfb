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
func (c *session) run() {
	var both sync.WaitGroup
	for _, d := range []Direction{Upward, Downward} {
		queue := make(chan chunk, maxInFlight)
		both.Go(func() { c.receive(d, queue) })
		both.Go(func() { c.deliver(d, queue) })
	}
	both.Wait()
	c.end()
}

// reset closes both connections with a RST.
func (c *session) reset() {
	for _, conn := range c.conns {
		_ = conn.SetLinger(0) // fails only if already closed
	}
	c.end()
}

// forget resets one connection and leaves the other half-open.
func (c *session) forget(end int) {
	c.lost[Upward].Store(true)
	c.lost[Downward].Store(true)
	_ = c.conns[end].SetLinger(0) // fails only if already closed
	c.conns[end].Close()
}

func (c *session) end() {
	c.once.Do(func() {
		close(c.ended)
		for _, conn := range c.conns {
			conn.Close()
		}
	})
}

// receive reads from one side and queues the data.
func (c *session) receive(d Direction, queue chan<- chunk) {
	defer close(queue)
	for {
		b := buffers.Get().(*buffer)
		n, err := c.conns[d].Read(b[:])
		c.tape.keep(d, b[:n])
		c.path.count(n)
		w := c.proxy.now()
		if w.lose[d] {
			c.lost[d].Store(true)
		}
		if n > 0 && !c.lost[d].Load() {
			select {
			case queue <- chunk{b, n, time.Now().Add(w.delay)}:
			case <-c.ended:
				return
			}
		}
		if err != nil {
			if !errors.Is(err, io.EOF) && !c.lost[d].Load() {
				c.reset() // propagate the sender's reset
			}
			return
		}
	}
}

// deliver writes queued data to the other side when it is due, and then EOF.
func (c *session) deliver(d Direction, queue <-chan chunk) {
	to := c.conns[1-d]
	for next := range queue {
		if !c.wait(time.Until(next.due)) {
			continue // the session has ended; receive closes the queue
		}
		if c.lost[d].Load() {
			continue
		}
		if err := c.write(to, next.buffer[:next.size]); err != nil {
			c.stop(d)
		}
		buffers.Put(next.buffer)
	}
	if !c.lost[d].Load() {
		_ = to.CloseWrite() // fails only if already closed
	}
}

// stop resets the session after the receiver is gone, unless the reverse direction is dropping packets.
func (c *session) stop(d Direction) {
	if c.lost[1-d].Load() {
		c.lost[d].Store(true)
		return
	}
	c.reset()
}

// write writes data with the current slice size and rate limit.
func (c *session) write(to *net.TCPConn, data []byte) error {
	for len(data) > 0 {
		w := c.proxy.now()
		n := len(data)
		if w.slice > 0 {
			n = min(n, w.slice)
		}
		if w.rate > 0 {
			n = min(n, max(w.rate/50, 1))
			if !c.wait(time.Duration(n) * time.Second / time.Duration(w.rate)) {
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
func (c *session) wait(d time.Duration) bool {
	if d <= 0 {
		return true
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-c.ended:
		return false
	}
}
