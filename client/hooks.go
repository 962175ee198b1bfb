package client

import (
	"context"
	"slices"

	"github.com/nats-io/nats.go"

	"geomq/geo"
)

// Hooks tell metrics and traces what happens. One value serves all configurations; what is nil isn't called. Hooks are called
// from many goroutines, and whoever calls one waits for it: they must be quick, and not use a Producer.
type Hooks struct {
	// Produce is called once for each message, however often that is sent, with the context of its producer and
	// its Message.Subject. What it puts into header goes with the message, such as a W3C traceparent. done, which may be nil, is told how it ended.
	Produce func(ctx context.Context, subject string, header nats.Header) (done func(Ack, error))
	// Receive is called before the program gets an entry. The context that it returns becomes Received.Context, and
	// that of Work's do. done, which may be nil, is told the program's error.
	Receive func(ctx context.Context, r Received) (_ context.Context, done func(error))
	// Move is called when producing, reading or work goes on at another address, or in another region behind the same.
	Move func(from, to Broker)
}

// Broker is where a connection leads.
type Broker struct {
	// Address is the one of the URL, without user and password.
	Address string
	Region  geo.Region
}

func brokerOf(nc *nats.Conn) Broker {
	return Broker{Address: addressOf(nc), Region: geo.Region(nc.ConnectedDomain())}
}

// produce gives m the headers of the hook. The result may be nil.
func (h *Hooks) produce(ctx context.Context, m *Message) (done func(Ack, error)) {
	if h.Produce == nil {
		return nil
	}
	header := nats.Header{}
	for name, values := range m.Header {
		header[name] = slices.Clone(values)
	}
	m.Header = header
	return h.Produce(ctx, m.Subject, header)
}

// receive gives r its context.
func (h *Hooks) receive(ctx context.Context, r *Received) (done func(error)) {
	if r.ctx = ctx; h.Receive != nil {
		r.ctx, done = h.Receive(ctx, *r)
	}
	if done == nil {
		return func(error) {}
	}
	return done
}

// move returns to. The first Broker of all is no move.
func (h *Hooks) move(from, to Broker) Broker {
	if h.Move != nil && from != to && from != (Broker{}) {
		h.Move(from, to)
	}
	return to
}
