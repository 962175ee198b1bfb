package private

import (
	"unsafe"
)

// Sender is a stream's outbound queue, which delivers messages in order. The server accepts a reply subject below $JS
// from no other sender.
type Sender struct{ queue unsafe.Pointer }

// Send copies a message and delivers it to the subscribers of inbox under subject.
func (s Sender) Send(inbox, subject, reply string, header, body []byte) {
	sendOutbound(s.queue, newOutbound(inbox, subject, reply, header, body, nil, 0))
}
