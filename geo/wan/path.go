package wan

import (
	"context"
	"fmt"
	"time"

	"geomq/geo"
)

// Condition is the limit that a path currently imposes.
type Condition string

// The conditions of a path.
const (
	Clear       Condition = "clear"       // no data waits for the network, or its sender does not report that
	Full        Condition = "full"        // the bandwidth is used up
	Loss        Condition = "loss"        // TCP slows down for lost packets, although no queue builds up
	Queue       Condition = "queue"       // packets wait in a long queue
	Buffers     Condition = "buffers"     // a socket buffer is smaller than the bandwidth-delay product
	Unreachable Condition = "unreachable" // requests get no reply
)

// Path describes the network from another region to this node.
type Path struct {
	// Latency is the recent duration of a request, including queues and proxies. It is zero until it has been measured.
	Latency time.Duration
	// Answered is the time of the last reply.
	Answered time.Time
	// MTU is the largest packet that arrives if the path silently drops larger ones, and otherwise zero.
	MTU int
	// Condition is empty for a destination that is not monitored, such as a node of the same region.
	Condition Condition

	// The remaining fields are zero unless the sender's kernel reports them.
	RoundTrip, MinRoundTrip time.Duration
	// Retransmitted is the fraction of recent packets that were retransmissions.
	Retransmitted float64
	// Congestion and HostCongestion are as in Counters.
	Congestion     string
	HostCongestion bool
}

// Reporter is a transport that measures its paths.
type Reporter interface {
	// Path returns the last measurements without blocking.
	Path(geo.Region) Path
}

// PathOf returns the path to a region, or the zero Path if transport is not a Reporter.
func PathOf(transport any, to geo.Region) Path {
	if reporter, ok := transport.(Reporter); ok {
		return reporter.Path(to)
	}
	return Path{}
}

// Timeouts allow these numbers of round trips, of which two are for the retransmission of a lost packet.
const (
	// RequestRoundTrips applies to a request on an open connection.
	RequestRoundTrips = 3
	// HandshakeRoundTrips applies to TCP, the server's INFO, TLS, the login and a first request.
	HandshakeRoundTrips = 7
)

// MaxLatency returns the latency of the slowest path to the regions.
func MaxLatency(transport any, regions ...geo.Region) (latency time.Duration) {
	for _, region := range regions {
		latency = max(latency, PathOf(transport, region).Latency)
	}
	return latency
}

// WithTimeout returns a context for requests to regions, which expires after timeout plus the time for the network.
func WithTimeout(ctx context.Context, timeout time.Duration, transport any, to ...geo.Region) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, timeout+RequestRoundTrips*MaxLatency(transport, to...))
}

// BlackHoleText describes an MTU black hole between two places, and its remedy.
func BlackHoleText(a, b string, mtu int) string {
	return fmt.Sprintf("the path between %s and %s silently drops large packets (an MTU black hole); links avoid them, but gossip, "+
		"commands and clients cannot: let ICMP through, or lower the MTU of the hosts at both ends to %d", a, b, mtu)
}
