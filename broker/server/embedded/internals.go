package embedded

import (
	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
)

// The functions in this file do what nats-server has no API for. They concern the whole server or one of its accounts.

// Subscribe calls handler for each message on a subject, on the goroutine that publishes it. The handler must not block,
// and must neither keep nor modify its arguments.
func Subscribe(account *server.Account, subject string, handler func(subject, reply, header, body []byte)) (unsubscribe func(), err error) {
	return private.Subscribe(account, subject, handler)
}

// SubscribeLocally is like Subscribe, but receives no messages from the other brokers.
func SubscribeLocally(account *server.Account, subject string, handler func(subject, reply, header, body []byte)) (unsubscribe func(), err error) {
	return private.SubscribeLocally(account, subject, handler)
}

// Subscribers reports whether a connection has subscribed to a subject.
type Subscribers = private.Subscribers

// SubscribersOf returns the Subscribers of the logs' account.
func SubscribersOf(s *server.Server) (*Subscribers, error) {
	app, err := s.LookupAccount(datadir.AppAccount)
	if err != nil {
		return nil, err
	}
	return private.SubscribersOf(app)
}

// ShortcutAcks routes the acknowledgements of clients in the logs' account through subject, past the other mappings. It
// must be called before the server starts, which must have neither routes nor leaf nodes.
func ShortcutAcks(s *server.Server, subject string) error {
	app, err := s.LookupAccount(datadir.AppAccount)
	if err != nil {
		return err
	}
	return private.ShortcutAcks(app, subject)
}

// RemoveServiceImport removes the import by which account publishes to subject in the account other.
func RemoveServiceImport(account *server.Account, other, subject string) {
	private.RemoveServiceImport(account, other, subject)
}

// Stored returns the number of bytes that count against the server's storage limit.
func Stored(s *server.Server) (uint64, error) {
	status, err := s.Varz(nil)
	if err != nil {
		return 0, err
	}
	if status.JetStream.Stats == nil {
		return 0, server.NewJSNotEnabledError()
	}
	return status.JetStream.Stats.Store, nil
}

// CheckLastMessageID makes the leader of a replicated stream check Nats-Expected-Last-Msg-Id before it proposes a message. It does
// nothing if the server has no copy of the stream.
func CheckLastMessageID(s *server.Server, account, name string) error {
	stream, err := private.StreamOf(s, account, name)
	if err != nil {
		return nil
	}
	return stream.CheckLastMessageID()
}
