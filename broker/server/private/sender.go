package private

import (
	"errors"
	"fmt"
	"reflect"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// Sender is a stream's outbound queue, which delivers messages in order. The server accepts a reply subject below $JS
// from no other sender.
type Sender struct{ queue unsafe.Pointer }

// NewSender returns a Sender in an account, which works until the server stops. Its stream has only what the server's loop for
// that queue needs. JetStream does not know of it, so it needs no files and no meta leader.
func NewSender(s *server.Server, account *server.Account) (Sender, error) {
	streamType, err := typeOfStreams()
	if err != nil {
		return Sender{}, err
	}
	stream := reflect.New(streamType)
	parts := stream.Elem()
	var owner **server.Server
	var in **server.Account
	var cfg *server.StreamConfig
	if err := errors.Join(fieldPtr(parts, "srv", &owner), fieldPtr(parts, "acc", &in), fieldPtr(parts, "cfg", &cfg)); err != nil {
		return Sender{}, err
	}
	*owner = s
	*in = account
	cfg.Name = "geomq.sender" // it names the queue, and no real stream's name has a dot
	// The loop also waits for these queues, which stay empty.
	for _, name := range []string{"msgs", "gets"} {
		queue := field(parts, name)
		if queue.Kind() != reflect.Pointer {
			return Sender{}, fmt.Errorf("%w: a stream has no queue %s", ErrUnsupported, name)
		}
		queue.Set(reflect.New(queue.Type().Elem()))
	}
	startSending(stream.UnsafePointer())
	return Stream{stream}.Sender()
}

// typeOfStreams returns the server's type for a stream.
func typeOfStreams() (reflect.Type, error) {
	jetStream, _ := reflect.TypeFor[server.Account]().FieldByName("js")
	if jetStream.Type != nil && jetStream.Type.String() == "*server.jsAccount" {
		streams, _ := jetStream.Type.Elem().FieldByName("streams")
		if streams.Type != nil && streams.Type.String() == "map[string]*server.stream" {
			return streams.Type.Elem().Elem(), nil
		}
	}
	return nil, fmt.Errorf("%w: an account has no field js.streams", ErrUnsupported)
}

// Send copies a message and delivers it to the subscribers of inbox under subject.
func (s Sender) Send(inbox, subject, reply string, header, body []byte) {
	sendOutbound(s.queue, newOutbound(inbox, subject, reply, header, body, nil, 0))
}
