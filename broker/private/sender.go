package private

import (
	"fmt"
	"reflect"
	"unsafe"
)

// Sender is a stream's outbound queue, which delivers messages in order. The server accepts a reply subject below $JS
// from no other sender.
type Sender struct{ queue unsafe.Pointer }

// Sender returns the stream's outbound queue. Messages sent after the stream is removed are lost.
func (s Stream) Sender() (Sender, error) {
	queue, err := lockedField(s.at, "outq")
	if err != nil {
		return Sender{}, err
	}
	if queue.Kind() != reflect.Pointer || queue.Type().Elem().Name() != "jsOutQ" {
		return Sender{}, fmt.Errorf("%w: field outq has type %s", ErrUnsupported, queue.Type())
	}
	return Sender{queue.UnsafePointer()}, nil
}

// Send copies a message and delivers it to the subscribers of inbox under subject.
func (c Sender) Send(inbox, subject, reply string, header, body []byte) {
	sendOutbound(c.queue, newOutbound(inbox, subject, reply, header, body, nil, 0))
}
