package natslink

import (
	"net"
	"sync/atomic"
	"time"
)

// countingDialer dials connections and counts the bytes that they receive.
type countingDialer struct {
	timeout  time.Duration
	received atomic.Uint64
}

// Dial implements nats.CustomDialer.
func (d *countingDialer) Dial(network, address string) (net.Conn, error) {
	c, err := net.DialTimeout(network, address, d.timeout)
	if err != nil {
		return nil, err
	}
	return countedConn{c, &d.received}, nil
}

type countedConn struct {
	net.Conn
	received *atomic.Uint64
}

func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received.Add(uint64(n))
	return n, err
}
