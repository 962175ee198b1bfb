package private

import (
	"fmt"
	"reflect"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// Subscribers looks up the subscriptions of an account that belong to connections. The server's own
// SubscriptionInterest also counts the internal subscription by which a stream captures its subjects.
type Subscribers struct {
	list     *server.Sublist
	plain    uintptr // offset of the plain subscriptions in a match
	queued   uintptr // offset of the queue subscriptions in a match
	callback uintptr // offset of the handler in a subscription, which only internal subscriptions have
}

// SubscribersOf returns the subscribers of an account.
func SubscribersOf(account *server.Account) (*Subscribers, error) {
	listeners, err := ListenersOf(account)
	if err != nil {
		return nil, err
	}
	if listeners.all == nil {
		return nil, fmt.Errorf("%w: field sl not found", ErrUnsupported)
	}
	plain, _ := reflect.TypeFor[server.SublistResult]().FieldByName("psubs") // checked by ListenersOf
	callback, ok := plain.Type.Elem().Elem().FieldByName("icb")
	if !ok || callback.Type.Kind() != reflect.Func {
		return nil, fmt.Errorf("%w: field icb not found", ErrUnsupported)
	}
	return &Subscribers{list: listeners.all, plain: plain.Offset, queued: listeners.queued, callback: callback.Offset}, nil
}

// Match reports whether a client, route or leaf node subscribes to subject.
func (s *Subscribers) Match(subject []byte) bool {
	match := unsafe.Pointer(s.list.MatchBytes(subject))
	for _, sub := range *(*[]unsafe.Pointer)(unsafe.Add(match, s.plain)) {
		if *(*unsafe.Pointer)(unsafe.Add(sub, s.callback)) == nil {
			return true
		}
	}
	return len(*(*[][]unsafe.Pointer)(unsafe.Add(match, s.queued))) > 0
}

// Count returns the number of subscriptions and queue groups that match subject, including the server's own. Account.Interest
// stops counting at the first matching pattern.
func (s *Subscribers) Count(subject string) int {
	match := unsafe.Pointer(s.list.MatchBytes(bytesOf(subject)))
	return len(*(*[]unsafe.Pointer)(unsafe.Add(match, s.plain))) + len(*(*[][]unsafe.Pointer)(unsafe.Add(match, s.queued)))
}
