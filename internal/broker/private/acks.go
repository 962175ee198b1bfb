package private

import (
	"fmt"
	"reflect"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// messageHandler has the signature of the callback of a subscription inside the server.
type messageHandler = func(subscription, publisher unsafe.Pointer, account *server.Account, subject, reply string, message []byte)

const messageHandlerType = "func(*server.subscription, *server.client, *server.Account, string, string, []uint8)"

// Acks passes acknowledgements to the consumers of an account without routing each of them. Every acknowledgement has a subject of its
// own, so routing one misses the server's caches, and costs more than processing it. The zero value passes none.
type Acks struct {
	listeners Listeners
	handler   uintptr        // offset of the callback in a subscription
	publisher unsafe.Pointer // a zero client, which stands for a message without headers

	subscriptionType, clientType reflect.Type
}

// AcksOf returns the Acks of an account.
func AcksOf(app *server.Account) (Acks, error) {
	listeners, err := ListenersOf(app)
	if err != nil {
		return Acks{}, err
	}
	found, _ := reflect.TypeFor[server.SublistResult]().FieldByName("psubs") // ListenersOf has checked it
	handler, ok := found.Type.Elem().Elem().FieldByName("icb")
	if !ok || handler.Type.Kind() != reflect.Func || signatureOf(handler.Type) != messageHandlerType {
		return Acks{}, fmt.Errorf("%w: a subscription has no field icb of type %s", ErrUnsupported, messageHandlerType)
	}
	a := Acks{listeners: listeners, handler: handler.Offset, subscriptionType: handler.Type.In(0).Elem(), clientType: handler.Type.In(1).Elem()}
	a.publisher = reflect.New(a.clientType).UnsafePointer()
	return a, nil
}

// signatureOf describes a function type without its name.
func signatureOf(function reflect.Type) string {
	var in, out []reflect.Type
	for t := range function.Ins() {
		in = append(in, t)
	}
	for t := range function.Outs() {
		out = append(out, t)
	}
	return reflect.FuncOf(in, out, function.IsVariadic()).String()
}

// Enqueue has the effect of publishing an empty message to each of subjects, and does not block. They must be ack subjects of
// the consumer whose ack subjects begin with prefix.
//
// It does nothing and returns false unless this server leads the consumer, and nobody else has subscribed to its
// acknowledgements. The caller must then publish them.
func (a Acks) Enqueue(prefix string, subjects []string) bool {
	l := &a.listeners
	if l.all == nil || len(subjects) == 0 {
		return false
	}
	match := unsafe.Pointer(l.all.MatchBytes(bytesOf(subjects[0]))) // Match would keep the batch's memory in its cache
	plain := *(*[]unsafe.Pointer)(unsafe.Add(match, l.found))
	queued := *(*[][]unsafe.Pointer)(unsafe.Add(match, l.queued))
	if len(plain) != 1 || len(queued) > 0 {
		return false
	}
	subscription := plain[0]
	pattern := *(*[]byte)(unsafe.Add(subscription, l.listed))
	handler := *(*messageHandler)(unsafe.Add(subscription, a.handler))
	if handler == nil || string(pattern) != prefix+ackNumbers {
		return false
	}
	for _, subject := range subjects {
		handler(subscription, a.publisher, l.app, subject, "", nil)
	}
	return true
}
