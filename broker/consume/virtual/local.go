package virtual

import (
	"strings"
	"sync"
)

// LocalSuffix ends the inboxes that Server.Bind accepts. It spares the deliveries to other clients a lookup.
const LocalSuffix = "-local"

// Receiver receives a delivery, a pack or a status. It must not block, and must not keep header or body.
type Receiver func(subject, reply string, header, body []byte)

// Bind passes what sessions send to an inbox to receive instead, until unbind is called. That saves a client in this process two copies
// and a socket. The inbox is named as in the logs' account.
//
// The client still subscribes to the inbox and sends its requests through the server, which checks its rights. Another broker, or a
// consumer of a part, replies to that subscription.
func (s *Server) Bind(inbox string, receive Receiver) (unbind func()) {
	s.relay.local.Store(inbox, receive)
	return func() { s.relay.local.Delete(inbox) }
}

// Acknowledge is like a message to group.AckBatchSubject from a client that has the right to send it. It does not block.
func (s *Server) Acknowledge(stream, consumer string, replies []byte) {
	if acks := s.acks.Load(); acks != nil { // otherwise the messages are redelivered
		acks.acknowledge("$JS.ACK."+stream+"."+consumer+".", replies)
	}
}

// localSender is the Sender of sessions.
type localSender struct {
	Sender
	receivers *sync.Map // by inbox
}

func (s localSender) Send(inbox, subject, reply string, header, body []byte) {
	if strings.HasSuffix(inbox, LocalSuffix) {
		if receive, bound := s.receivers.Load(inbox); bound {
			receive.(Receiver)(subject, reply, header, body)
			return
		}
	}
	s.Sender.Send(inbox, subject, reply, header, body)
}
