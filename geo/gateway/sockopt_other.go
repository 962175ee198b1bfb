//go:build !linux

package gateway

import (
	"net"
	"time"
)

// limitUnacknowledged does nothing: the system's retransmission timeout applies.
func limitUnacknowledged(*net.TCPConn, time.Duration) {}
