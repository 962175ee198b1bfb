package embedded

import (
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
)

// Sender delivers messages to clients as JetStream does: under their original subject, with a reply subject that
// only the server may use. Messages arrive in the order of the calls. A Sender loses messages once its server has stopped.
type Sender struct {
	app       *server.Account
	listeners private.Listeners
	internal  uint64 // the connection that holds the subscriptions of Subscribe
	queue     private.Sender
}

// HasInterest reports whether any subscription matches inbox.
func (s *Sender) HasInterest(inbox string) bool { return s.app.SubscriptionInterest(inbox) }

// HasSubscriber reports whether a subscription matches subject, other than those of Subscribe.
func (s *Sender) HasSubscriber(subject []byte) bool { return s.listeners.Besides(subject, s.internal) }

// Subscribe is like the function Subscribe, in the logs' account of the Sender's server.
func (s *Sender) Subscribe(subject string, handler func(subject, reply, header, body []byte)) (unsubscribe func(), err error) {
	return private.Subscribe(s.app, subject, handler)
}

// Bound reports whether there is a subscription to exactly this subject, in this queue group if one is given.
func (s *Sender) Bound(subject, queue string) bool { return s.listeners.Exactly(subject, queue) }

// Connections returns the IDs of the connections that have subscribed to inbox.
func (s *Sender) Connections(inbox string) []uint64 { return s.listeners.Connections(inbox) }

// Send delivers a message to the subscribers of inbox.
func (s *Sender) Send(inbox, subject, reply string, header, body []byte) {
	s.queue.Send(inbox, subject, reply, header, body)
}

// NewSender returns a Sender in the logs' account. Messages of different Senders may overtake each other.
func NewSender(s *server.Server) (*Sender, error) {
	app, err := s.LookupAccount(datadir.AppAccount)
	if err != nil {
		return nil, err
	}
	listeners, err := private.ListenersOf(app)
	if err != nil {
		return nil, err
	}
	internal, err := listeners.InternalConnection()
	if err != nil {
		return nil, err
	}
	queue, err := private.NewSender(s, app)
	if err != nil {
		return nil, fmt.Errorf("this broker cannot deliver messages to clients: %w", err)
	}
	return &Sender{app, listeners, internal, queue}, nil
}

// Sender returns the Sender of the running server.
func (e *Server) Sender() (*Sender, error) {
	e.mu.RLock()
	s, sender := e.current, e.sender
	e.mu.RUnlock()
	if s == nil || !s.Running() {
		return nil, server.ErrServerNotRunning
	}
	return sender, nil
}
