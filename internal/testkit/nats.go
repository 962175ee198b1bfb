package testkit

import (
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Connect is like nats.Connect, but waits for RequestTimeout by default. It does not suit a client that must fail over quickly.
func Connect(url string, options ...nats.Option) (*nats.Conn, error) {
	return nats.Connect(url, append([]nats.Option{nats.Timeout(RequestTimeout)}, options...)...)
}

// JetStream is like jetstream.New, but a request whose context has no deadline waits for RequestTimeout.
func JetStream(nc *nats.Conn) (jetstream.JetStream, error) {
	return jetstream.New(nc, jetstream.WithDefaultTimeout(RequestTimeout))
}
