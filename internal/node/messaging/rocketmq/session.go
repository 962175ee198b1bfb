package rocketmq

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/geo/group"
	"geomq/geo/users"
	"geomq/internal/sys/membudget"
)

// statusTimeout is how long the broker may take to end a pull request that has expired or was cancelled.
const statusTimeout = 500 * time.Millisecond

// ConnectionName is the name of the listener's connections to the broker.
const ConnectionName = "geomq RocketMQ listener"

// session is the connection to the broker that a user's clients share. The broker enforces the user's rights, except
// on sends and batched acknowledgements, which bypass the connection.
type session struct {
	server *Server
	user   string

	// The first successful call of open sets these fields.
	opening  sync.Mutex
	nc       *nats.Conn
	js       jetstream.JetStream
	producer *client.Producer // for delayed and transactional messages

	window sendWindow

	mu      sync.Mutex
	members map[memberKey]*member
}

func (s *session) open(ctx context.Context) error {
	s.opening.Lock()
	defer s.opening.Unlock()
	if s.nc != nil {
		return nil
	}
	url, options := s.server.cfg.Node.Login(s.user)
	options = append(options, nats.Name(ConnectionName), nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
		s.server.cfg.Log.Debug("error on the RocketMQ listener's connection", "user", s.user, "error", err)
	}))
	producer, err := client.NewProducer(ctx, client.ProducerConfig{URL: url, Options: options})
	if err != nil {
		return err
	}
	// An acknowledgement must not be buffered while the connection is down, and a user who is removed may be added again.
	nc, err := nats.Connect(url, append(options, nats.MaxReconnects(-1), nats.ReconnectWait(250*time.Millisecond), nats.ReconnectBufSize(-1),
		nats.IgnoreAuthErrorAbort())...)
	if err != nil {
		producer.Close()
		return err
	}
	s.nc, s.producer = nc, producer
	s.js, _ = jetstream.New(nc) // fails only for invalid options
	return nil
}

// team returns the user's rights, for the few requests that the listener serves without the broker.
func (s *session) team() *users.Team { return s.server.cfg.Node.Team(s.user) }

// replyAddress returns the address under which a client of the user receives replies. Clients choose their IDs, so the
// user is part of the address. Otherwise a client could receive the replies of another team by claiming its ID first.
func (s *session) replyAddress(clientID string) string {
	if s.user == "" {
		return clientID
	}
	return s.user + "/" + clientID
}

func (s *session) close() {
	if s.nc != nil {
		s.producer.Close()
		_ = s.nc.FlushTimeout(time.Second) // otherwise the last acknowledged messages are redelivered
		s.nc.Close()
	}
}

// pullRequest is a JetStream pull request.
type pullRequest struct {
	Batch    int           `json:"batch"`
	MaxBytes int           `json:"max_bytes"`
	Expires  time.Duration `json:"expires"`
	// NoWait ends the request as soon as it has received some messages and no more are available.
	NoWait bool `json:"no_wait,omitempty"`
	// Packed allows the broker to send several deliveries in one message.
	Packed bool `json:"geomq_packed,omitempty"`

	memory *membudget.Receiver // is charged for the deliveries, unless it is nil
}

// pull sends a pull request, and calls receive for each message until the request ends. more reports whether the next
// message has already arrived. If ctx ends first, pull cancels the request and still passes on the messages in flight.
func (s *session) pull(ctx context.Context, stream, consumer string, request pullRequest, receive func(d *delivery, more bool)) error {
	arrived := make(chan *nats.Msg, request.Batch+2) // a status ends the request, and another answers its cancellation
	name, unbind := s.bindInbox(arrived)
	defer unbind()
	inbox, err := s.nc.ChanSubscribe(name, arrived)
	if err != nil {
		return err
	}
	defer func() { _ = inbox.Unsubscribe() }() // fails only if it has been drained, or the connection is closed
	if request.memory != nil {
		unbind := s.server.cfg.Memory.Bind(inbox.Subject, request.memory)
		defer unbind()
	}
	request.MaxBytes += int(s.nc.MaxPayload()) + 8<<10 // any message fits, with its subjects
	body, _ := json.Marshal(request)                   // numbers only
	subject := "$JS.API.CONSUMER.MSG.NEXT." + stream + "." + consumer
	if err := s.nc.PublishRequest(subject, inbox.Subject, body); err != nil {
		return err
	}
	// A message that is on its way to a closed inbox is redelivered only after the ack wait. The inbox therefore stays open
	// until the broker has answered the cancellation, with a status that follows its last message.
	waiting, stopWaiting := context.WithTimeout(context.Background(), request.Expires+time.Second)
	defer stopWaiting()
	stop := context.AfterFunc(ctx, func() {
		_ = s.nc.PublishRequest(subject, inbox.Subject, []byte(group.CancelPulls)) // otherwise the timer ends the pull
		time.AfterFunc(statusTimeout, func() {
			if inbox.Drain() == nil {
				_ = s.nc.FlushTimeout(statusTimeout) // otherwise the messages in flight are redelivered
			}
			stopWaiting()
		})
	})
	defer stop()

	for left := request.Batch; left > 0; {
		m := nextMessage(waiting, arrived)
		ended := m == nil || m.Reply == ""
		switch {
		case ended && ctx.Err() != nil:
			return nil
		case m == nil:
			return nats.ErrTimeout
		case ended:
			return statusError(m.Header)
		case !s.nc.IsConnected(): // the user may have been revoked, and the bound inbox outlives the connection
			return nats.ErrDisconnected
		}
		deliveries, err := deliveriesOf(m)
		if err != nil {
			return err
		}
		for i := range deliveries {
			receive(&deliveries[i], len(arrived) > 0 || i < len(deliveries)-1)
		}
		left -= len(deliveries)
	}
	return nil
}

// bindInbox returns an inbox whose messages the broker may put into a channel directly.
func (s *session) bindInbox(arrived chan<- *nats.Msg) (inbox string, unbind func()) {
	var team string
	if rights := s.team(); rights != nil {
		team = rights.Name
	}
	return s.server.cfg.Node.BindInbox(team, func(subject, reply string, header, body []byte) {
		m := &nats.Msg{Subject: subject, Reply: reply, Data: bytes.Clone(body)}
		if len(header) > 0 {
			m.Header, _ = nats.DecodeHeadersMsg(header) // as in nats.go, a message with a malformed block has no headers
		}
		select {
		case arrived <- m:
		default: // it has not been requested
		}
	})
}

// nextMessage returns nil once ctx has ended and all messages have been taken.
func nextMessage(ctx context.Context, arrived <-chan *nats.Msg) *nats.Msg {
	select {
	case m := <-arrived:
		return m
	case <-ctx.Done():
	}
	select {
	case m := <-arrived:
		return m
	default:
		return nil
	}
}

// acknowledge acknowledges the deliveries whose reply subjects are the lines of replies, and which a broker has sent in packs.
func (s *session) acknowledge(p *part, broker string, replies []byte) {
	// The broker closes the connection of a user who may no longer log in.
	if s.nc.IsConnected() && s.team().UsesGroup(p.consumer, p.log) {
		s.server.cfg.Node.Acknowledge(p.stream, p.consumer, replies)
		return
	}
	_ = s.nc.Publish(group.AckBatchSubject(p.stream, p.consumer, broker), replies) // the broker decides on other rights
}

// statusError returns the error for the status that has ended a pull request, or nil if it has ended normally.
func statusError(header nats.Header) error {
	switch status, description := header.Get("Status"), header.Get("Description"); {
	case status == "404", status == "408", description == "Batch Completed", description == "Message Size Exceeds MaxBytes":
		return nil
	default:
		return fmt.Errorf("the broker ended a pull with status %s %s", status, description)
	}
}

// join returns the member of a group, and creates it if necessary. The caller must call leave.
func (s *session) join(key memberKey) *member {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.members[key]
	if m == nil {
		m = startMember(s, key)
		s.members[key] = m
	}
	m.users++
	return m
}

func (s *session) leave(m *member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m.users--
	if m.users == 0 {
		delete(s.members, m.key)
		m.stop()
	}
}
