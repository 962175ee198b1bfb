package mirror

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
)

// path is the connection of one session to its holder. It never blocks the link: dialling or closing a dead connection
// may take long, and continues in the background after the session has ended.
type path struct {
	dialer   Dialer
	holder   geo.Region
	log      *slog.Logger
	start    time.Time       // start time of the link's run
	group    *sync.WaitGroup // tracks the background goroutines
	lastSeen atomic.Int64    // when data last arrived, relative to start; 0 if never
	received atomic.Uint64   // bytes received as of the last complete message or call of Came
	parts    atomic.Uint64   // heartbeat intervals in which part of a large message arrived
}

// partSize exceeds the size of any small message, in bytes.
const partSize = 1 << 10

type dialResult struct {
	conn Conn
	err  error
}

// open dials the holder and sends hello. It returns early if ctx is cancelled.
func (p *path) open(ctx context.Context, hello []byte) (Conn, error) {
	result := make(chan dialResult, 1)
	p.group.Go(func() {
		conn, err := p.dialer.Dial(ctx, p.holder, hello)
		result <- dialResult{conn, err}
	})
	select {
	case d := <-result:
		if d.err != nil {
			return nil, d.err
		}
		return &pathConn{Conn: d.conn, path: p}, nil
	case <-ctx.Done():
		p.group.Go(func() {
			if d := <-result; d.err == nil {
				_ = d.conn.Close() // never used
			}
		})
		return nil, ctx.Err()
	}
}

func (p *path) touch() { p.lastSeen.Store(int64(time.Since(p.start))) }

// pathConn records when data arrives from the holder.
type pathConn struct {
	Conn
	path *path
}

func (c *pathConn) Receive(ctx context.Context) ([]byte, error) {
	data, err := c.Conn.Receive(ctx)
	if err == nil {
		c.path.touch()
		c.path.received.Store(c.count())
	}
	return data, err
}

// Came returns 0 if the connection is not a Counter.
func (c *pathConn) Came() uint64 {
	received := c.count()
	if received > c.path.received.Swap(received)+partSize {
		c.path.touch()
		c.path.parts.Add(1)
	}
	return received
}

func (c *pathConn) count() uint64 {
	if counts, ok := c.Conn.(Counter); ok {
		return counts.Came()
	}
	return 0
}

// RoundTrip returns 0 if the connection is not a RoundTripper.
func (c *pathConn) RoundTrip() time.Duration {
	if timed, ok := c.Conn.(RoundTripper); ok {
		return timed.RoundTrip()
	}
	return 0
}

func (c *pathConn) Close() error {
	c.path.group.Go(func() { _ = c.Conn.Close() }) // the session is over regardless
	return nil
}
