package gate

import (
	"bytes"
	"sync"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/private"
)

// maxEarly limits the held requests, and maxEarlySize the body of one.
const (
	maxEarly     = 10_000
	maxEarlySize = 16 << 10
)

// EarlyRequests holds the requests that arrive after a server has started, but before geomq has subscribed to them.
// The server would answer "no responders", after which nats.go waits 30 s before it pulls again. The zero value is ready
// for use.
type EarlyRequests struct {
	mu          sync.Mutex // guards the fields below
	requests    []*nats.Msg
	unsubscribe []func()
}

// Hold starts to hold the requests on these subjects of a server that has not started yet.
func (e *EarlyRequests) Hold(app *server.Account, subjects []string) error {
	e.take() // those of the previous server have lost their clients
	for _, subject := range subjects {
		unsubscribe, err := private.SubscribeLocally(app, subject, e.add)
		if err != nil {
			return err
		}
		e.mu.Lock()
		e.unsubscribe = append(e.unsubscribe, unsubscribe)
		e.mu.Unlock()
	}
	return nil
}

func (e *EarlyRequests) add(subject, reply, header, body []byte) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.requests) < maxEarly && len(body) <= maxEarlySize {
		m := &nats.Msg{Subject: string(subject), Reply: string(reply), Data: bytes.Clone(body)}
		if len(header) > 0 {
			m.Header, _ = nats.DecodeHeadersMsg(header) // an API request without its header is ignored
		}
		e.requests = append(e.requests, m)
	}
}

// Release stops holding requests, and passes the held ones to serve. Their subscribers must exist by now. A request that has
// arrived since they subscribed is served twice, so its client may receive a second batch.
func (e *EarlyRequests) Release(serve func(*nats.Msg)) {
	for _, m := range e.take() {
		serve(m)
	}
}

// take unsubscribes, and returns the held requests.
func (e *EarlyRequests) take() []*nats.Msg {
	e.mu.Lock()
	subscriptions := e.unsubscribe
	e.unsubscribe = nil
	e.mu.Unlock()
	for _, unsubscribe := range subscriptions {
		unsubscribe()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	requests := e.requests
	e.requests = nil
	return requests
}
