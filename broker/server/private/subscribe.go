package private

import (
	"bytes"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// Subscribe calls handler for each message on a subject, on the goroutine that publishes it. That saves the socket between
// the server and a client in the same process. The handler must not block, and must neither keep nor modify its arguments.
func Subscribe(account *server.Account, subject string, handler func(subject, reply, header, body []byte)) (unsubscribe func(), err error) {
	listeners, err := ListenersOf(account)
	if err != nil {
		return nil, err
	}
	sub, err := subscribeInternal(account, subject, func(sub, client unsafe.Pointer, _ *server.Account, subject, reply string, data []byte) {
		// The server leaves both to a handler, because a stream has trace events of its own.
		if trace, only := traceOf(client); trace != nil {
			traceDelivery(trace, listeners.clientOf(sub), sub, "")
			if only {
				return
			}
		}
		header, body := msgParts(client, data)
		handler(bytesOf(subject), bytesOf(reply), header, bytes.TrimSuffix(body, []byte("\r\n")))
	})
	if err != nil {
		return nil, err
	}
	return func() { unsubscribeInternal(account, sub) }, nil
}

func bytesOf(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }
