package backpressure

import (
	"net"
	"sync/atomic"
	"time"

	"geomq/broker/server/private"
	"geomq/internal/sys"
	"geomq/internal/sys/membudget"
)

const (
	// A client counts as a producer if it publishes more than freeBytes within producerPeriod. The acknowledgements and
	// requests of a consumer have only a few bytes each.
	freeBytes, producerPeriod = 256 << 10, 2 * time.Second
	// slowRate is the number of bytes per second that are read from a producer without credit. It is not 0, because the
	// connection also carries pings and acknowledgements.
	slowRate = 64 << 10
)

// credit is the number of bytes that may be read from all producers until the next sample. A flag would not do, because
// fast producers can delay that sample for long enough to fill the memory.
type credit struct {
	bytes     atomic.Int64
	granted   sys.Notifier
	exhausted sys.Signal
}

// producers applies backpressure to the clients that publish.
type producers struct {
	events *membudget.Events
	credit credit

	// published is what each client had published when the period began.
	published map[private.Conn]int64
	periodEnd time.Time
	restore   map[private.Conn]func() // for each client that has a meteredSocket
	grantedAt time.Time
}

// meter subjects the producers among the clients to the credit.
func (p *producers) meter(clients []private.Conn, now time.Time) {
	isProducer := func(conn private.Conn) bool { return conn.Published()-p.published[conn] > freeBytes }
	for _, conn := range clients {
		if p.restore[conn] == nil && isProducer(conn) {
			p.restore[conn] = conn.Wrap(func(socket net.Conn) net.Conn { return &meteredSocket{Conn: socket, credit: &p.credit} })
		}
	}
	if now.Before(p.periodEnd) {
		return
	}
	for conn, restore := range p.restore {
		if conn.Published() <= p.published[conn] || roleOf(conn) == closed {
			restore()
			delete(p.restore, conn)
		}
	}
	p.periodEnd = now.Add(producerPeriod)
	p.published = make(map[private.Conn]int64, len(clients))
	for _, conn := range clients {
		p.published[conn] = conn.Published()
	}
}

// grant replaces the credit.
func (p *producers) grant(bytes int64, now time.Time) {
	if p.events.SlowedSince.Load() != nil {
		p.events.Slowed.Add(int64(now.Sub(p.grantedAt)))
		p.periodEnd = now.Add(producerPeriod) // a slowed producer looks like a quiet client
	}
	p.grantedAt = now
	p.credit.bytes.Store(bytes)
	if bytes <= 0 {
		p.events.SlowedSince.CompareAndSwap(nil, &now)
		return
	}
	p.events.SlowedSince.Store(nil)
	p.credit.granted.Notify()
}

// meteredSocket reads at slowRate while there is no credit.
type meteredSocket struct {
	net.Conn
	credit *credit
	last   int // the size of the last read
}

func (s *meteredSocket) Read(b []byte) (n int, err error) {
	if s.credit.bytes.Load() <= 0 {
		s.awaitCredit()
	}
	n, err = s.Conn.Read(b)
	s.last = n
	left := s.credit.bytes.Add(-int64(n))
	if left <= 0 && left+int64(n) > 0 {
		s.credit.exhausted.Notify()
	}
	return n, err
}

func (s *meteredSocket) awaitCredit() {
	granted := s.credit.granted.Receive()
	if s.credit.bytes.Load() > 0 {
		return
	}
	select {
	case <-granted:
	case <-time.After(time.Duration(s.last) * time.Second / slowRate):
	}
}

// Close does not wait, because the server holds the client's lock, and closing a TLS connection can take seconds.
func (s *meteredSocket) Close() error {
	go s.Conn.Close()
	return nil
}
