package private

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// Listeners checks whether a stream captures a subject. The server's own check also counts clients with wildcard
// subscriptions, which may be denied that subject.
type Listeners struct {
	app    *server.Account
	all    *server.Sublist // nil if it is not accessible
	found  uintptr         // offset of the subscriptions in a match
	listed uintptr         // offset of the subject in a subscription
	queued uintptr         // offset of the queue subscriptions in a match
	client uintptr         // offset of the client in a subscription
	id     uintptr         // offset of the connection's ID in a client
}

// ListenersOf returns an account's Listeners. After an error they fall back to the server's check.
func ListenersOf(app *server.Account) (l Listeners, err error) {
	l.app = app
	all, err := lockedField(reflect.ValueOf(app), "sl")
	if err != nil {
		return l, err
	}
	found, ok := reflect.TypeFor[server.SublistResult]().FieldByName("psubs")
	if !ok || found.Type.Kind() != reflect.Slice || found.Type.Elem().Kind() != reflect.Pointer || found.Type.Elem().Elem().Kind() != reflect.Struct {
		return l, fmt.Errorf("%w: field psubs not found", ErrUnsupported)
	}
	listed, ok := found.Type.Elem().Elem().FieldByName("subject")
	if !ok || listed.Type != reflect.TypeFor[[]byte]() {
		return l, fmt.Errorf("%w: field subject not found", ErrUnsupported)
	}
	queued, ok := reflect.TypeFor[server.SublistResult]().FieldByName("qsubs")
	if !ok || queued.Type != reflect.SliceOf(found.Type) {
		return l, fmt.Errorf("%w: field qsubs not found", ErrUnsupported)
	}
	client, ok := found.Type.Elem().Elem().FieldByName("client")
	if !ok || client.Type.Kind() != reflect.Pointer || client.Type.Elem().Kind() != reflect.Struct {
		return l, fmt.Errorf("%w: field client not found", ErrUnsupported)
	}
	id, ok := client.Type.Elem().FieldByName("cid")
	if !ok || id.Type != reflect.TypeFor[uint64]() {
		return l, fmt.Errorf("%w: field cid not found", ErrUnsupported)
	}
	l.found = found.Offset
	l.listed = listed.Offset
	l.queued = queued.Offset
	l.client = client.Offset
	l.id = id.Offset
	l.all, _ = all.Interface().(*server.Sublist)
	return l, nil
}

// At reports whether subject matches a subscription that begins with prefix.
func (l *Listeners) At(subject []byte, prefix string) bool {
	if l.all == nil {
		return l.app.SubscriptionInterest(string(subject))
	}
	match := unsafe.Pointer(l.all.MatchBytes(subject))
	for _, one := range *(*[]unsafe.Pointer)(unsafe.Add(match, l.found)) {
		if bytes.HasPrefix(*(*[]byte)(unsafe.Add(one, l.listed)), []byte(prefix)) {
			return true
		}
	}
	return false
}

// Besides reports whether subject matches a subscription that is not one of the given connection.
func (l *Listeners) Besides(subject []byte, connection uint64) bool {
	if l.all == nil {
		return l.app.SubscriptionInterest(string(subject))
	}
	match := unsafe.Pointer(l.all.MatchBytes(subject))
	for _, one := range *(*[]unsafe.Pointer)(unsafe.Add(match, l.found)) {
		client := l.clientOf(one)
		if client == nil || *(*uint64)(unsafe.Add(client, l.id)) != connection {
			return true
		}
	}
	return len(*(*[][]unsafe.Pointer)(unsafe.Add(match, l.queued))) > 0
}

// InternalConnection returns the ID of the connection that holds the account's subscriptions of [Subscribe].
func (l *Listeners) InternalConnection() (uint64, error) {
	client, err := l.internalClient()
	if err != nil {
		return 0, err
	}
	return *(*uint64)(unsafe.Add(client, l.id)), nil
}

func (l *Listeners) internalClient() (unsafe.Pointer, error) {
	if client, err := lockedField(reflect.ValueOf(l.app), "ic"); err == nil {
		return client.UnsafePointer(), nil
	}
	// The server creates it with the first subscription.
	sub, err := subscribeInternal(l.app, "geomq.unused", func(_, _ unsafe.Pointer, _ *server.Account, _, _ string, _ []byte) {})
	if err != nil {
		return nil, err
	}
	defer unsubscribeInternal(l.app, sub)
	return l.clientOf(sub), nil
}

func (l *Listeners) clientOf(subscription unsafe.Pointer) unsafe.Pointer {
	return *(*unsafe.Pointer)(unsafe.Add(subscription, l.client))
}

// Connections returns the IDs of the connections that have subscribed to an inbox: to the subject itself, or with a
// wildcard for its last token. Wider subscriptions only observe it.
func (l *Listeners) Connections(inbox string) (ids []uint64) {
	l.eachClient(inbox, func(client unsafe.Pointer) { ids = append(ids, *(*uint64)(unsafe.Add(client, l.id))) })
	return ids
}

func (l *Listeners) eachClient(inbox string, visit func(client unsafe.Pointer)) {
	if l.all == nil {
		return
	}
	parent := inbox[:strings.LastIndexByte(inbox, '.')+1]
	add := func(subscriptions []unsafe.Pointer) {
		for _, one := range subscriptions {
			rest, below := bytes.CutPrefix(*(*[]byte)(unsafe.Add(one, l.listed)), []byte(parent))
			client := l.clientOf(one)
			if below && string(rest) != ">" && client != nil {
				visit(client)
			}
		}
	}
	match := unsafe.Pointer(l.all.Match(inbox))
	add(*(*[]unsafe.Pointer)(unsafe.Add(match, l.found)))
	for _, queue := range *(*[][]unsafe.Pointer)(unsafe.Add(match, l.queued)) {
		add(queue)
	}
}

// Exactly reports whether there is a subscription to exactly this subject, in this queue group if one is given. JetStream
// applies the same test to the deliver subject of a push consumer.
func (l *Listeners) Exactly(subject, queue string) bool {
	if l.all == nil {
		return l.app.SubscriptionInterest(subject)
	}
	state := make(chan bool, 1)
	if l.all.RegisterQueueNotification(subject, queue, state) != nil {
		return false
	}
	defer l.all.ClearQueueNotification(subject, queue, state)
	return <-state
}
