package private

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// Subscribe calls handler for each message on a subject, on the goroutine that publishes it. That saves the socket between
// the server and a client in the same process. The handler must not block, and must neither keep nor modify its arguments.
func Subscribe(account *server.Account, subject string, handler func(subject, reply, header, body []byte)) (unsubscribe func(), err error) {
	return subscribe(account, subject, false, handler)
}

// SubscribeLocally is like Subscribe, but receives no messages from the other servers of a cluster.
func SubscribeLocally(account *server.Account, subject string, handler func(subject, reply, header, body []byte)) (unsubscribe func(), err error) {
	return subscribe(account, subject, true, handler)
}

func subscribe(account *server.Account, subject string, local bool, handler func(subject, reply, header, body []byte)) (unsubscribe func(), err error) {
	listeners, err := ListenersOf(account)
	if err = cmp.Or(err, CheckConns()); err != nil {
		return nil, err
	}
	owner, err := listeners.internalClient()
	if err != nil {
		return nil, err
	}
	receive := func(sub, client unsafe.Pointer, _ *server.Account, subject, reply string, data []byte) {
		if local && (Conn{client}).Kind() == server.ROUTER { // it has come for another subscription
			return
		}
		// The server leaves both to a handler, because a stream has trace events of its own.
		if trace, only := traceOf(client); trace != nil {
			traceDelivery(trace, owner, sub, "")
			if only {
				return
			}
		}
		header, body := msgParts(client, data)
		handler(bytesOf(subject), bytesOf(reply), header, bytes.TrimSuffix(body, []byte("\r\n")))
	}
	sub, err := subscribeAs(owner, []byte(subject), nil, []byte(rand.Text()), receive, local)
	if err != nil {
		return nil, err
	}
	return func() { unsubscribeInternal(account, sub) }, nil
}

func bytesOf(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }
