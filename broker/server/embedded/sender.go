package embedded

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/geo/entry"
)

// Sender delivers messages to clients as JetStream does: under their original subject, with a reply subject that
// only the server may use. Messages arrive in the order of the calls. A Sender uses the send queue of a stream, and
// loses messages once that stream is removed.
type Sender struct {
	app       *server.Account
	listeners private.Listeners
	stream    string
	queue     private.Sender
}

// HasInterest reports whether any subscription matches inbox.
func (s *Sender) HasInterest(inbox string) bool { return s.app.SubscriptionInterest(inbox) }

// Bound reports whether there is a subscription to exactly this subject, in this queue group if one is given.
func (s *Sender) Bound(subject, queue string) bool { return s.listeners.Exactly(subject, queue) }

// Connections returns the IDs of the connections that have subscribed to inbox.
func (s *Sender) Connections(inbox string) []uint64 { return s.listeners.Connections(inbox) }

// Send delivers a message to the subscribers of inbox.
func (s *Sender) Send(inbox, subject, reply string, header, body []byte) {
	s.queue.Send(inbox, subject, reply, header, body)
}

// SendMsg is Send for a message of nats.go.
func (s *Sender) SendMsg(inbox string, m *nats.Msg) {
	var header []byte
	if len(m.Header) > 0 {
		header = entry.Block(m.Header)
	}
	s.Send(inbox, m.Subject, m.Reply, header, m.Data)
}

// Senders finds a Sender, and returns the same one for as long as it works.
type Senders struct{ current atomic.Pointer[Sender] }

// Get returns a Sender on the first of the streams that the server has, or on any stream if there are none.
func (ss *Senders) Get(s *server.Server, streams []string) (*Sender, error) {
	if len(streams) > 0 {
		return newSender(s, streams)
	}
	if c := ss.current.Load(); c != nil {
		if queue, err := sendQueue(s, c.stream); err == nil && queue == c.queue {
			return c, nil
		}
	}
	streams, err := private.Names(s, datadir.AppAccount)
	if err != nil {
		return nil, err
	}
	// geomq's own streams are mostly idle, and clients cannot delete them.
	rank := func(name string) int {
		return slices.IndexFunc([]string{jsapi.SenderStream, "GEOMQ@", "GEOMQ", "@", ""}, func(part string) bool { return strings.Contains(name, part) })
	}
	slices.SortFunc(streams, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
	c, err := newSender(s, streams)
	ss.current.Store(c)
	return c, err
}

func newSender(s *server.Server, streams []string) (*Sender, error) {
	app, err := s.LookupAccount(datadir.AppAccount)
	if err != nil {
		return nil, err
	}
	listeners, _ := private.ListenersOf(app) // it falls back to the server's own check
	err = errors.New("it has no stream")
	for _, name := range streams {
		var queue private.Sender
		if queue, err = sendQueue(s, name); err == nil {
			return &Sender{app, listeners, name, queue}, nil
		}
	}
	return nil, fmt.Errorf("this broker cannot deliver messages to clients: %w", err)
}

func sendQueue(s *server.Server, name string) (private.Sender, error) {
	stream, err := private.StreamOf(s, datadir.AppAccount, name)
	if err != nil {
		return private.Sender{}, err
	}
	return stream.Sender()
}
