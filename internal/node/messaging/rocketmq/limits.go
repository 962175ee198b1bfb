package rocketmq

import "time"

// Limits besides those of package remoting. docs/rocketmq.md lists those that applications may reach.
const (
	maxConnections = 4096
	// maxBuffered bounds the request bodies in progress, and separately the unsent responses, of all connections.
	maxBuffered = 256 << 20
	// maxUnsent is the size of a connection's unsent responses from which its pulls get no messages. At four times as
	// much, it is closed.
	maxUnsent = 8 << 20
	// These apply to one connection. A request is in progress while it waits for the broker or for messages.
	maxRequests      = 8192
	maxQueues        = 4096
	maxSubscriptions = 1024
	maxProducers     = 256
	// maxRequestBody applies to all requests that carry no messages.
	maxRequestBody = 1 << 20
	// maxInflated is the largest body that is stored decompressed. A larger one is stored as it was sent.
	maxInflated = 512 << 10
	// maxName is the length of the longest topic, as in RocketMQ.
	maxName = 127
	// A pull returns up to maxPullMessages messages, and no more once it has maxPullBytes.
	maxPullMessages, maxPullBytes = 1024, 1 << 20
)

const (
	// handshakeTimeout is how long a client may take until its first request, and frameTimeout until the rest of a frame.
	handshakeTimeout, frameTimeout = 10 * time.Second, 30 * time.Second
	// idleTimeout closes a silent connection. Clients send a heartbeat every 30 s.
	idleTimeout = 2 * time.Minute
	// sendTimeout leaves a client time to try another broker. The Java client has 3 s for all attempts.
	sendTimeout = 2 * time.Second
	// requestTimeout applies to other requests to the broker.
	requestTimeout = 10 * time.Second
	// maxPullWait is how long a pull waits for messages. A lite pull consumer abandons its pull after 10 s.
	maxPullWait, maxLitePullWait = 15 * time.Second, 5 * time.Second
	// laneTimeout ends a lane that its client no longer uses. The Go client does not unregister.
	laneTimeout = 20 * time.Second
	// unregisterGrace is how long a lane accepts commits after its client has unregistered.
	unregisterGrace = time.Second
)
