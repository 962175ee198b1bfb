package natslink

import (
	"net"
	"sync/atomic"
	"time"
)

// countingDialer dials connections and counts the bytes that they receive.
type counting struct {
	timeout time.Duration
	came    atomic.Uint64
}

// Dial implements nats.CustomDialer.
func (d *counting) Dial(network, address string) (net.Conn, error) {
	c, err := net.DialTimeout(network, address, d.timeout)
	if err != nil {
		return nil, err
	}
	return counted{c, &d.came}, nil
}

type counted struct {
	net.Conn
	came *atomic.Uint64
}

func (c counted) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.came.Add(uint64(n))
	return n, err
}
