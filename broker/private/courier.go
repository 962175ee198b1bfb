package private

import (
	"fmt"
	"reflect"
	"unsafe"
)

// Courier is a stream's outbound queue, which delivers messages in order. The server accepts a reply subject below $JS
// from no other sender.
type Courier struct{ queue unsafe.Pointer }

// Courier returns the stream's outbound queue. Messages sent after the stream is removed are lost.
func (s Stream) Courier() (Courier, error) {
	queue, err := lockedField(s.at, "outq")
	if err != nil {
		return Courier{}, err
	}
	if queue.Kind() != reflect.Pointer || queue.Type().Elem().Name() != "jsOutQ" {
		return Courier{}, fmt.Errorf("%w: field outq has type %s", ErrUnsupported, queue.Type())
	}
	return Courier{queue.UnsafePointer()}, nil
}

// Send copies a message and delivers it to the subscribers of inbox under subject.
func (c Courier) Send(inbox, subject, reply string, header, body []byte) {
	sendPost(c.queue, newPost(inbox, subject, reply, header, body, nil, 0))
}
